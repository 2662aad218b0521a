"""Checks that results match their reference in clip names, frame names and frame sizes."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import takewhile

import numpy as np

from dlvr_plugin.core.choices import Match
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.clips.clip_folders import common_suffix, list_some
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.metrics.consistency import scale_between

Size = tuple[int, ...]  # (h, w)
_SCALES = (1, 4, 2, 3, 8)  # tried in this order if there is no input that determines the scale


@dataclass(frozen=True)
class Reference:
    """The clips, usually the ground truth, that define which clip and frame names the model outputs must have."""

    clips: ClipReader
    noun: str  # term for a reference clip in error messages: 'its NOUN has 8 frames'
    is_result: bool = False  # whether the reference is a method's output, whose frame names may have a suffix

    @classmethod
    def choose(cls, gt: ClipReader | None, lq: ClipReader | None, results: Mapping[str, ClipReader]) -> 'Reference':
        """Select the clips to use as the reference when matching clip and frame names.

        In order of preference, the reference is the ground truth, the low-quality input, or the first set of restored
        clips in ``results``.
        """
        if gt:
            return cls(gt, 'ground truth')
        if lq:
            return cls(lq, 'input')
        name, clips = next(iter(results.items()))
        return cls(clips, f'counterpart in {name}', is_result=True)

    def frame_names(self, clip: str) -> list[str] | None:
        """Return a clip's frame names without file extensions, or None if the clip is a video file.

        If the reference clips are model outputs, a suffix common to all frame names is also stripped.
        """
        names = self.clips.frame_names(clip)
        if names is None or not self.is_result or len(names) < 2:
            return names
        suffix = _shared_suffix(names)
        return [name.removesuffix(suffix) for name in names]


def match_clips(
    reference: Reference,
    results: Mapping[str, ClipReader],
    clips: Sequence[str] | None = None,
    *,
    match: Match = 'name',
) -> list[str]:
    """Check that each set of restored clips has the same clips and frames as the reference, and return the clip names.

    Image sequences are matched by file name, ignoring a suffix common to all frame names (``00000000_NAME.png``, as
    written by the test command) or to all clip names (``holiday_x4.mp4``). For video files and single images, or if
    ``match`` is 'order', only the frame counts are compared.

    Raises:
        DataError: If a clip or frame is missing or unexpected. The error message includes its name.
    """
    known, root = reference.clips.names, reference.clips.root
    wanted = list(clips) if clips else known
    if unknown := _not_in(wanted, known):
        raise DataError(f'Clip {unknown[0]} is missing from {root}. Available clips: {list_some(known)}.')
    for method, result in results.items():
        result.name_like(known)
        missing, extra = _not_in(wanted, result.names), _not_in(result.names, known)
        if missing:
            fix = 'Use --clips to select the clips to evaluate.'
            if len(result.names) == len(known):
                fix = 'To pair the clips by position, pass --match order.'
            elif len(missing) == len(wanted):
                fix = f'Name the clips like those in {root}.'
            raise DataError(
                f'{method}: clip {missing[0]} is missing from {result.root}. Available clips: '
                f'{list_some(result.names)}. {fix}'
            )
        if extra and not clips:
            raise DataError(
                f'{method}: clip {extra[0]} in {result.root} has no {reference.noun} in {root}. Use --clips to select '
                'the clips to evaluate.'
            )
        for clip in wanted:
            _match_frames(method, reference, result, clip, match)
    for each in (reference.clips, *results.values()):
        each.check_frames(wanted)
    return wanted


def _match_frames(method: str, reference: Reference, result: ClipReader, clip: str, match: Match) -> None:
    place, noun = f'{method}: clip {clip} in {result.root}', reference.noun
    expected_names, names = reference.frame_names(clip), result.frame_names(clip)
    if expected_names is None or names is None or match == 'order' or len(names) == len(expected_names) == 1:
        expected, found = reference.clips.num_frames(clip), result.num_frames(clip)
        if found != expected:
            raise DataError(f'{place} has {found} frames, but the {noun} has {expected} frames.')
        return
    plain = pair_names(expected_names, names)
    for problem, candidates, others in (
        ('is missing frames', expected_names, plain),
        (f'has frames with no {noun}:', plain, expected_names),
    ):
        if unmatched := _not_in(candidates, others):
            hint = ''
            if len(names) == len(expected_names):
                hint = (
                    f' Both clips have {len(names)} frames. To pair the frames by position ({names[0]} with '
                    f'{expected_names[0]}, and so on), pass --match order.'
                )
            raise DataError(
                f'{place} {problem} {list_some(unmatched)}. The clip was compared with the {noun} in '
                f'{reference.clips.root}.{hint}'
            )
    if plain != expected_names:
        raise DataError(f'{place} has duplicate frame names or a different frame order than the {noun}.')


def _not_in(names: Sequence[str], others: Sequence[str]) -> list[str]:
    present = set(others)
    return [name for name in names if name not in present]


def pair_names(known: Sequence[str], names: Sequence[str]) -> list[str]:
    """Replace each name with its partner in ``known``, if it has one. Each list can have its own common suffix.

    >>> pair_names(['baby_HR', 'bird_HR'], ['babyx4', 'birdx4']), pair_names(['10', '20'], ['11', '21'])
    (['baby_HR', 'bird_HR'], ['11', '21'])
    """
    candidates = []
    for keys in (known, _without_suffix(known)):
        partners, suffix = dict(zip(keys, known, strict=True)), common_suffix(keys, names)
        for stems in ([name.removesuffix(suffix) for name in names], _without_suffix(names)):
            candidates.append([partners.get(stem, stem) for stem in stems])
    return min(candidates, key=lambda paired: len(_not_in(paired, known)))


def _without_suffix(names: Sequence[str]) -> list[str]:
    """Remove the longest common ending of two or more names that neither splits a number nor is a whole name."""
    from_end = zip(*(name[:0:-1] for name in names), strict=False) if len(names) > 1 else ()
    length = len(list(takewhile(lambda letters: len(set(letters)) == 1, from_end)))
    while length and any(name[-length - 1 :][:2].isdecimal() for name in names):
        length -= 1
    return [name[: len(name) - length] for name in names]


def _shared_suffix(names: Sequence[str]) -> str:
    """Return the longest common suffix that starts with an underscore and is shorter than every name.

    >>> _shared_suffix(['00000000_my_test', '00000001_my_test']), _shared_suffix(['a_1', 'a_2'])
    ('_my_test', '')
    """
    first = names[0]
    endings = [first[place:] for place, letter in enumerate(first) if letter == '_']
    return next((end for end in endings if all(name.endswith(end) and name != end for name in names)), '')


def mod_crop(image: np.ndarray, multiple: int) -> np.ndarray:
    """Crop an image (h, w, c) at the bottom and right, so that its height and width are divisible by ``multiple``."""
    height, width = _cropped(image.shape[:2], multiple)
    return image[:height, :width]


def _cropped(size: Size, multiple: int) -> Size:
    return tuple(side - side % multiple for side in size)


def size_of(clips: ClipReader, clip: str) -> Size:
    """Return the size of a clip's first frame."""
    return next(clips.read_frames(clip, 0, 1)).shape[:2]


def scale_to_truth(small: Size, truth: Size) -> int | None:
    """Return the integer scale from a low-quality size to its possibly uncropped ground truth, or None.

    >>> scale_to_truth((120, 213), (480, 854)), scale_to_truth((120, 214), (480, 854))
    (4, None)
    """
    return scale_between(small, _cropped(truth, truth[0] // small[0] or 1))


def find_mod_crop(pairs: Iterable[tuple[Size, Size]], scales: Sequence[int] = _SCALES) -> int | None:
    """Return the first scale that explains all pairs of ground-truth size and result size, or None.

    >>> find_mod_crop([((480, 854), (480, 852))]), find_mod_crop([((480, 854), (480, 850))])
    (4, None)
    """
    distinct = set(pairs)
    return next((s for s in scales if all(size in (truth, _cropped(truth, s)) for truth, size in distinct)), None)


def check_sizes(
    gt: ClipReader | None, lq: ClipReader | None, results: Mapping[str, ClipReader], clips: Sequence[str]
) -> tuple[dict[str, Size], int, int]:
    """Check the size of the first frame of each clip, which catches most mismatches before computing any metrics.

    A result has the size of its ground truth, or that size cropped to a multiple of the scale.

    Returns:
        The evaluated size of each clip, the multiple to which all frames are cropped (1 for none), and the scale from
        the input to the results (1 without an input).

    Raises:
        DataError: If the sizes do not match.
    """
    reference = Reference.choose(gt, None, results)
    full = {clip: size_of(reference.clips, clip) for clip in clips}
    small = {clip: size_of(lq, clip) for clip in clips} if lq else {}
    scales: Sequence[int] = _SCALES if gt else (1,)
    if gt and lq and (scale := scale_to_truth(small[clips[0]], full[clips[0]])):
        scales = (scale if any(size != _cropped(size, scale) for size in full.values()) else 1,)
    pairs = {(name, clip): (full[clip], size_of(each, clip)) for clip in clips for name, each in results.items()}
    multiple = find_mod_crop(pairs.values(), scales)
    if multiple is None:
        wrong = [key for key, pair in pairs.items() if find_mod_crop([pair], scales) is None]
        method, clip = (wrong or [key for key, (truth, size) in pairs.items() if truth != size])[0]
        truth, size = pairs[method, clip]
        raise DataError(
            f'{method}: frame size mismatch. {results[method].where(clip, 0)} is {size[0]}x{size[1]} (height x width), '
            f'but the {reference.noun} is {truth[0]}x{truth[1]}. Restore the frames at that size'
            + (', or at that size cropped to a multiple of one scale for all results.' if gt else '.')
        )
    sizes = {clip: _cropped(size, multiple) for clip, size in full.items()}
    return sizes, multiple, _find_scale(lq, small, sizes) if lq else 1


def _find_scale(lq: ClipReader, small: Mapping[str, Size], sizes: Mapping[str, Size]) -> int:
    """Return the scale factor from the input to the results. Raise DataError unless it is one integer for all clips."""
    scales: dict[str, int] = {}
    for clip, size in sizes.items():
        scale = scale_between(small[clip], size)
        if scale is None:
            raise DataError(
                f'Input frame {lq.where(clip, 0)} is {small[clip][0]}x{small[clip][1]} (height x width), but the '
                f'restored frames are {size[0]}x{size[1]}. Expected the same integer scale factor for height and width.'
            )
        scales[clip] = scale
    first = next(iter(scales))
    for clip, scale in scales.items():
        if scale != scales[first]:
            raise DataError(
                f'Inconsistent scale factors between the input {lq.root} and the restored frames: {scale} for clip '
                f'{clip}, {scales[first]} for clip {first}. Use --clips to select clips with the same scale factor.'
            )
    return scales[first]
