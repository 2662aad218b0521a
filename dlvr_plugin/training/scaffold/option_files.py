"""Option files to start from: pretraining, the discriminative space and a test, for clips of one's own."""

import math
import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from importlib.resources import files
from pathlib import Path
from string import Template

from dlvr_plugin.clips.clip_store import ClipStore
from dlvr_plugin.core.choices import AnyDegradationType, RealisticPreset
from dlvr_plugin.core.files import write_atomic
from dlvr_plugin.training.scaffold.dataset_sections import Clips as Clips
from dlvr_plugin.training.scaffold.dataset_sections import values_of_clips as values_of_clips

_TEMPLATES = files('dlvr_plugin.training.scaffold') / 'templates'
FILES = ('1_pretrain.yml', '2_discriminative_space.yml', '3_test.yml')
_EDVR = Template("""\
network_g:  # $network
  type: EDVR
  num_in_ch: 3
  num_out_ch: 3
  num_feat: $num_feat
  num_frame: 5
  deformable_groups: $deformable_groups
  num_extract_block: $num_extract_block
  num_reconstruct_block: $num_reconstruct_block
  hr_in: $hr_in  # true where the scale is 1
  with_predeblur: $hr_in
  with_tsa: false
""")
_RRN = Template("""\
network_g:  # a recurrent network, because EDVR supports only the scales 1 and 4
  type: RRN
  num_feat: $num_feat
  num_block: $num_reconstruct_block
  upscale: $scale
""")
_COMPACT = Template("""\
network_g:  # the compact single-image network of Real-ESRGAN
  type: SRVGGNetCompact
  num_feat: $num_feat
  num_conv: $num_conv
  upscale: $scale
""")


@dataclass(frozen=True)
class Size:
    """How large a generator is, and how long it learns.

    Attributes:
        network: What the files call it.
        num_feat: Its features.
        num_extract_block: Blocks before the frames are aligned.
        num_reconstruct_block: Blocks after that.
        batch_size: Samples of a batch.
        pretrain_iters: Iterations with a pixel loss. Half as many follow in the discriminative space.
        precision: A line of the section ``train``, or nothing.
        time: What the file says of the number of iterations.
        lr: Of the generator while it is pretrained.
        ema_decay: Of its average.
        space_lr: Of both networks in the discriminative space.
        validations: How often it validates while it is pretrained.
        num_gpu: The value of ``num_gpu`` in the training files.
    """

    network: str = 'EDVR-M'
    num_feat: int = 64
    num_extract_block: int = 5
    num_reconstruct_block: int = 10
    batch_size: int = 4
    pretrain_iters: int = 100_000
    precision: str = ''
    time: str = ''
    lr: str = '2e-4'
    ema_decay: str = '0.999'
    space_lr: str = '1e-5'
    validations: int = 20
    num_gpu: str = 'auto'

    def values(self) -> dict[str, str]:
        """Return the values of the templates."""
        others = {
            'deformable_groups': self.num_feat // 8,
            'num_conv': self.num_extract_block + self.num_reconstruct_block + 1,
            'space_iters': self.pretrain_iters // 2,
            'alone_iters': self.pretrain_iters // 5,
            'save_every': max(self.pretrain_iters // 20, 1),
            'print_freq': min(max(self.pretrain_iters // 20, 1), 100),
            'val_freq': max(self.pretrain_iters // self.validations, 1),
        }
        return {name: str(value) for name, value in {**vars(self), **others}.items()}


def make_texts(
    folder: Path,
    gt: Path,
    lq: Path | None = None,
    *,
    name: str,
    scale: int = 4,
    val_clips: Sequence[str] = (),
    size: Size = Size(),
    degradation: AnyDegradationType | None = None,
    preset: RealisticPreset = 'real_esrgan',
) -> dict[Path, str]:
    """Return a trio of commented option files.

    Args:
        folder: As for ``Clips``.
        gt: The same.
        lq: The same.
        name: The same.
        scale: The upscaling factor, from 1 to 4.
        val_clips: As for ``Clips``.
        size: How large the generator is, and how long it learns.
        degradation: As for ``Clips``.
        preset: As for ``Clips``.

    Returns:
        The texts of the option files, in the order of the steps.

    Raises:
        InvalidValueError: A name that cannot be one. DataError: clips that cannot be used, or clips that are not there.
    """
    clips = Clips(folder, name, gt, lq, val_clips, degradation, preset)
    has_images = ClipStore(gt).has_single_images
    if has_images:
        network, model, frames, test_frames = _COMPACT, 'SRModel', 1, 1
    elif scale in (1, 4):
        network, model, frames, test_frames = _EDVR, 'EDVRModel', 5, 5
    else:
        network, model, frames, test_frames = _RRN, 'VideoRecurrentModel', 7, -1
    step = math.lcm(16, scale)
    values = {
        **values_of_clips(clips, scale, step=step, smallest=max(step, 32)),
        **size.values(),
        'hr_in': str(scale == 1).lower(),
        'host_model': model,
        'num_frame': str(frames),
        'gt_frames': 'all' if network is _RRN else 'middle',
        'test_frames': str(test_frames),
        'padding': 'reflection_circle' if network is _EDVR and scale == 4 else 'replicate',
        'imports': '',
        'average': '',
        'trained': f'{name}_2_discriminative_space',
        'test': '3_test',
    }
    values['network_g'] = network.substitute(values)
    texts = {folder / file: fill_in(file, values) for file in FILES if not has_images or file != FILES[1]}
    if has_images:
        pretrained = f'experiments/{name}_1_pretrain/models/net_g_latest.pth'
        values |= {'weights': pretrained, 'param_key': 'params_ema', 'together': values['space_iters']}
        texts[folder / FILES[1]] = fill_in_for_images(FILES[1], values)
    return dict(sorted(texts.items()))


def fill_in_for_images(file: str, values: Mapping[str, str]) -> str:
    """Return the text of an option file that fine-tunes a network on single images."""
    scale = int(values['scale'])
    period = 4 if 4 % scale == 0 else scale
    return fill_in('finetune_images.yml', {**values, 'step': Path(file).stem, 'grid_period': str(period)})


def fill_in(template: str, values: Mapping[str, str]) -> str:
    """Return the text of a template."""
    return Template((_TEMPLATES / template).read_text('utf-8')).substitute(values)


def check_new(texts: Mapping[Path, str]) -> None:
    """Demand files that are not there.

    Raises:
        FileExistsError: One of them is.
    """
    for path in texts:
        if os.path.lexists(path):
            raise FileExistsError(f'{path} exists already. Choose another folder.')


def write_texts(texts: Mapping[Path, str]) -> list[Path]:
    """Write new files, all of them or none; return their paths.

    Raises:
        FileExistsError: One of them exists.
    """
    check_new(texts)
    for path, text in texts.items():
        path.parent.mkdir(parents=True, exist_ok=True)
        write_atomic(path, text.encode())
    return list(texts)
