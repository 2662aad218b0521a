"""Functions for matching restored clips and frames to the reference clips, and for reporting mismatches."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from dlvr_plugin.clips.clip_folders import common_suffix
from dlvr_plugin.clips.clip_reader import ClipReader
from dlvr_plugin.core.choices import Match
from dlvr_plugin.core.errors import DataError

_SHOWN = 5  # maximum number of names listed in an error message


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
    written by the test command) or to all clip names (``holiday_x4.mp4``). For video files, or if ``match`` is 'order',
    only the frame counts are compared.

    Raises:
        DataError: If a clip or frame is missing or unexpected. The error message includes its name.
    """
    known, root = reference.clips.names, reference.clips.root
    wanted = list(clips) if clips else known
    for clip in wanted:
        if clip not in known:
            raise DataError(f'Clip {clip} is missing from {root}. Available clips: {", ".join(known)}.')
    for method, result in results.items():
        result.name_like(known)
        missing = [clip for clip in wanted if clip not in result.names]
        if missing:
            raise DataError(
                f'{method}: clip {missing[0]} is missing from {result.root}. Available clips: '
                f'{", ".join(result.names)}. Use --clips to select the clips to evaluate.'
            )
        extra = [clip for clip in result.names if clip not in known]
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
    if expected_names is None or names is None or match == 'order':
        expected, found = reference.clips.num_frames(clip), result.num_frames(clip)
        if found != expected:
            raise DataError(f'{place} has {found} frames, but the {noun} has {expected} frames.')
        return
    suffix = common_suffix(expected_names, names)
    plain = [name.removesuffix(suffix) for name in names]
    for problem, candidates, others in (
        ('is missing frames', expected_names, set(plain)),
        (f'has frames with no {noun}:', plain, set(expected_names)),
    ):
        unmatched = [name for name in candidates if name not in others]
        if unmatched:
            more = f' and {len(unmatched) - _SHOWN} more' if len(unmatched) > _SHOWN else ''
            hint = ''
            if len(names) == len(expected_names):
                hint = (
                    f' Both clips have {len(names)} frames. To pair the frames by position ({names[0]} with '
                    f'{expected_names[0]}, and so on), pass --match order.'
                )
            raise DataError(
                f'{place} {problem} {", ".join(unmatched[:_SHOWN])}{more}. The clip was compared with the {noun} at '
                f'{reference.clips.root}/{clip}.{hint}'
            )
    if plain != expected_names:
        raise DataError(f'{place} has duplicate frame names or a different frame order than the {noun}.')


def _shared_suffix(names: Sequence[str]) -> str:
    """Return the longest common suffix that starts with an underscore and is shorter than every name.

    >>> _shared_suffix(['00000000_my_test', '00000001_my_test']), _shared_suffix(['a_1', 'a_2'])
    ('_my_test', '')
    """
    first = names[0]
    endings = [first[place:] for place, letter in enumerate(first) if letter == '_']
    return next((end for end in endings if all(name.endswith(end) and name != end for name in names)), '')
