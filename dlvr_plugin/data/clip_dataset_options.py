"""Option parsing and validation for ``ClipDataset``."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Any, Literal

from dlvr_plugin.core.choices import AnyDegradationType
from dlvr_plugin.core.declarations import NOT_EMPTY, POSITIVE, Built, NoOption, Range, check_arguments
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.data.augmentation import ColorJitter
from dlvr_plugin.data.degradations import Degradation
from dlvr_plugin.data.realistic.options import RealisticOptions

GTFrames = Literal['all', 'middle']


@dataclass(frozen=True, kw_only=True)
class ClipDatasetOptions:
    """Options of a ``ClipDataset`` section, excluding the data loader options.

    Attributes:
        dataroot_gt: Path to the ground truth, either a folder of clip folders or an LMDB with PNG or raw records.
        dataroot_lq: Path to the low-quality frames, with the same clip and frame names as the ground truth. If a list
            of paths is given, each sample picks one at random. If None, the frames are generated on the fly.
        degradation: Degradation used to generate low-quality frames on the fly. The default is BI (bicubic), or
            motion_blur if the scale is 1.
        io_backend: Storage backend for the frames, disk or lmdb.
        meta_info_file: File that lists the clips to use, one 'clip frames (h,w,c)' line per clip. None uses all clips.
        exclude_clips: Clips to exclude, such as clips held out for validation.
        num_frame: Number of frames per sample.
        gt_frames: Return the ground truth for all frames, or only for the middle frame as BasicSR's sliding-window
            models expect. With middle and a num_frame of 1, lq is also a single image, as single-image models expect.
        gt_size: Size of the square ground-truth crop in pixels. Must be a multiple of the scale.
        scale: Scale factor between the ground truth and the low-quality frames.
        interval_list: Temporal strides to sample from.
        random_reverse: Whether to randomly reverse the frame order.
        use_hflip: Whether to apply random horizontal flips.
        use_rot: Whether to apply random vertical flips and transposes.
        moving_first_frame: Probability that a sample repeats its first frame with a randomly moving crop, which gives
            known motion. TecoGAN trains with 0.3. Not supported with on-the-fly motion blur.
        moving_first_frame_step: Maximum crop movement per frame along each axis, in ground-truth pixels. With
            dataroot_lq, the crop moves in whole low-quality pixels.
        palindrome: Whether to play each sample forward and then backward (2 * num_frame - 1 frames), for the ping-pong
            loss.
        color_jitter: Random color augmentation, sampled once per training sample.
        permute_channels: Whether to randomly permute the RGB channels.
    """

    dataroot_gt: str | Path
    dataroot_lq: str | Path | Annotated[Sequence[str | Path], NOT_EMPTY] | None = None
    degradation: AnyDegradationType | Degradation | RealisticOptions | None = None
    io_backend: Annotated[Mapping[str, Any], Built('io_backend')]
    meta_info_file: str | Path | None = None
    exclude_clips: Sequence[str | int] | None = None
    num_frame: Annotated[int, POSITIVE]
    gt_frames: GTFrames = 'all'
    gt_size: Annotated[int, POSITIVE]
    scale: Annotated[int, POSITIVE, NoOption()] = 1
    interval_list: Annotated[Sequence[Annotated[int, POSITIVE]], NOT_EMPTY] = (1,)
    random_reverse: bool = False
    use_hflip: bool = False
    use_rot: bool = False
    moving_first_frame: Annotated[float, Range(minimum=0, maximum=1)] = 0.0
    moving_first_frame_step: Annotated[int, POSITIVE] = 4
    palindrome: bool = False
    color_jitter: ColorJitter | None = None
    permute_channels: bool = False

    @property
    def lq_roots(self) -> list[Path]:
        """The ``dataroot_lq`` paths as a list, which is empty if low-quality frames are generated on the fly."""
        return list_roots(self.dataroot_lq)

    @classmethod
    def from_options(cls, opt: Mapping[str, Any], name: str) -> 'ClipDatasetOptions':
        """Parse and validate the options of a training dataset, ignoring the data loader options.

        Raises:
            InvalidValueError: A value is missing or out of range.
            InvalidTypeError: A value has the wrong type.
        """
        for key in ('dataroot_gt', 'io_backend', 'num_frame', 'gt_size'):
            if opt.get(key) is None:
                raise InvalidValueError(f'{name}.{key} is missing.')
        given = {key: opt[key] for key in cls.__annotations__ if key in opt}
        # The degradation is validated when it is built, because that requires the scale.
        plain = {key: value for key, value in given.items() if key not in ('degradation', 'color_jitter')}
        check_arguments(cls, plain, name)
        if given.get('color_jitter') is not None:
            given['color_jitter'] = ColorJitter.from_options(given['color_jitter'], f'{name}.color_jitter')
        options = cls(**given)
        for root in options.lq_roots:
            if options.lq_roots.count(root) > 1:
                raise InvalidValueError(f'{name}.dataroot_lq: {root} is listed twice.')
        if options.gt_size % options.scale:
            below = options.gt_size // options.scale * options.scale
            raise InvalidValueError(
                f'{name}.gt_size must be a multiple of the scale {options.scale}, got {options.gt_size}. Use '
                f'{below or options.scale} or {below + options.scale}.'
            )
        if options.palindrome and options.gt_frames == 'middle':
            raise InvalidValueError(f'{name}.palindrome requires gt_frames: all, got gt_frames: middle.')
        if options.gt_frames == 'middle' and options.num_frame % 2 == 0:
            raise InvalidValueError(f'{name}.num_frame must be odd with gt_frames: middle, got {options.num_frame}.')
        return options


def list_roots(dataroot_lq: Any) -> list[Path]:
    """Convert an option value (a path, a list of paths or None) to a list of paths."""
    if not dataroot_lq:
        return []
    return [Path(root) for root in ([dataroot_lq] if isinstance(dataroot_lq, str | Path) else dataroot_lq)]
