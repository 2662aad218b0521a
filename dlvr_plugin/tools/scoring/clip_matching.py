"""Functions for matching restored clips and frames to the reference clips, and for reporting mismatches."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import takewhile

from dlvr_plugin.core.choices import Match
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.clips.clip_folders import common_suffix, list_some
from dlvr_plugin.data.clips.clip_reader import ClipReader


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
