"""Creates a user study from an evaluation: its trial sequences, anonymized images, pages and links."""

import os
import secrets
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import groupby
from pathlib import Path
from typing import Annotated, Literal, NamedTuple, get_args

import cv2
import numpy as np

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.choices import ImageFormat
from dlvr_plugin.core.declarations import NOT_EMPTY, NOT_NEGATIVE, POSITIVE, Range, check_fields
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.filesystem.files import atomic_folder, naming, write_atomic
from dlvr_plugin.core.progress_bar import progress_bar
from dlvr_plugin.data.degradations import Degradation, degrade_images
from dlvr_plugin.tools.report.report_page import encode_image
from dlvr_plugin.tools.report.tradeoff import Pair, parse_pair
from dlvr_plugin.tools.scoring.compared_clips import EvaluatedClips, choose_clips
from dlvr_plugin.tools.scoring.evaluation_file import GROUND_TRUTH, Evaluation, read_evaluation
from dlvr_plugin.tools.survey.answers import AnswerStore
from dlvr_plugin.tools.survey.pages import read_texts, write_pages
from dlvr_plugin.tools.survey.study import (
    FRAMES,
    SITE,
    STUDY,
    Comparison,
    Kind,
    Mode,
    Participant,
    Rules,
    Stimulus,
    Study,
    Turn,
    derive,
    format_study,
    read_study,
)

GOOD, BICUBIC = '@good', '@bicubic'
"""Image sources for attention checks: the original frames, and a copy downscaled and upscaled with bicubic resampling.

Both are cropped to a multiple of the scale factor.
"""
_GT_SCALE, _RESULT_SCALE = 4, 8  # a result may itself look like a 4x upscale, so it needs stronger degradation
_CLEAR_BLUR = 3.0  # the RMS difference in code values from which a blurred copy is assumed to be recognizable
_FIXED_MTIME = 946684800  # 2000-01-01; real timestamps would reveal each file's method through the write order
Place = tuple[str, int | None]
"""A clip and a frame index, or None for the whole clip."""
LINKS = 'links.txt'
_VISUALLY_LOSSLESS = 90  # minimum WebP quality; below this, compression artifacts would affect the ratings
ModeChoice = Literal['toggle', 'side-by-side', 'both']
_MODES: dict[ModeChoice, tuple[Mode, ...]] = {'toggle': ('toggle',), 'side-by-side': ('side',), 'both': get_args(Mode)}


def draw_turns(
    comparisons: Sequence[Comparison], *, num_participants: int, num_trials: int | None, seed: int
) -> list[tuple[Turn, ...]]:
    """Generate a randomized sequence of questions for each participant. The result is deterministic for a given seed.

    Practice trials come first, in a fixed order. Regular trials and attention checks follow, shuffled for each
    participant. Placement is counterbalanced: each method of a pair is shown as option A in about half of a
    participant's trials. If each participant sees only a subset of the trials, the least frequently assigned trials
    are picked first, so that the number of participants per trial differs by at most one.

    Raises:
        InvalidValueError: If ``num_trials`` exceeds the number of available trials.
    """
    by_kind = {kind: [index for index, each in enumerate(comparisons) if each.kind == kind] for kind in get_args(Kind)}
    trials = by_kind['trial']
    if num_trials is not None and not 1 <= num_trials <= len(trials):
        raise InvalidValueError(
            f'trials must be between 1 and {len(trials)} (the number of trials in the study), got {num_trials}.'
        )
    checks = by_kind['same'] + by_kind['bicubic']
    rng = np.random.default_rng(seed)
    times_drawn = np.zeros(len(trials), int)
    plans = []
    for _ in range(num_participants):
        # Break ties between equally used trials at random.
        chosen = np.lexsort((rng.random(len(trials)), times_drawn))[:num_trials]
        times_drawn[chosen] += 1
        own = [trials[index] for index in chosen]
        turns = [*_draw_sides(own, rng), *_draw_sides(checks, rng)]
        practice = _draw_sides(by_kind['practice'], rng)
        plans.append((*practice, *(turns[index] for index in rng.permutation(len(turns)))))
    return plans


def _draw_sides(indices: Sequence[int], rng: np.random.Generator) -> list[Turn]:
    """Randomly assign the two images of each comparison to positions A and B, returning one ``Turn`` per comparison.

    The assignment is counterbalanced: half of the comparisons are swapped, rounded up or down at random for odd counts.
    """
    swapped = (np.arange(len(indices)) + rng.integers(2)) % 2 == 1
    return [Turn(index, bool(side)) for index, side in zip(indices, rng.permutation(swapped), strict=True)]


def sample_frames(num_frames: int, num_wanted: int) -> list[int]:
    """Return evenly spaced frame indices, with a margin of half the spacing at each end of the clip.

    Raises:
        InvalidValueError: If the clip has fewer than ``num_wanted`` frames.

    >>> sample_frames(30, 3)
    [5, 15, 25]
    """
    if not 1 <= num_wanted <= num_frames:
        raise InvalidValueError(f'frames must be between 1 and {num_frames} (the clip length), got {num_wanted}.')
    return [int((index + 0.5) * num_frames / num_wanted) for index in range(num_wanted)]


class Request(NamedTuple):
    """Specifies which method, clip and frames to use when generating an image or video for a user study."""

    source: str  # name of a method, ``GOOD`` or ``BICUBIC``
    clip: str
    frames: tuple[int, ...]  # indices, in order
    frame_rate: float | None  # frames per second, or None for a still image
    copy: int = 0  # distinguishes stimuli that show the same frames
    owner: str = GROUND_TRUTH  # source of the ``GOOD`` and ``BICUBIC`` frames: the ground truth or a method


Requests = dict[Request, int]
"""Maps each distinct request to the index of its stimulus."""


class PictureFormat(NamedTuple):
    """Image encoding settings: lossless PNG, or a lossy format with a quality from 1 to 100."""

    image_format: ImageFormat
    quality: int


def write_stimuli(
    evaluation: Evaluation, requests: Mapping[Request, int], folder: Path, key: str, picture_format: PictureFormat
) -> tuple[Stimulus, ...]:
    """Write the images for all stimuli to an empty folder, using file names derived from the secret key.

    Raises:
        DataError: If a frame is missing, is corrupt, or has changed since it was evaluated.
        OSError: If a file cannot be written.
    """
    by_place: dict[tuple[str, str], list[Request]] = {}
    for request in requests:
        by_place.setdefault((_owner_of(request), request.clip), []).append(request)
    readers = {owner: EvaluatedClips(evaluation, owner) for owner, _ in by_place}
    for owner, reader in readers.items():
        reader.warn_of_mere_list([clip for each, clip in by_place if each == owner])
    sizes: dict[Request, tuple[int, int]] = {}
    with progress_bar(total=sum(len(each.frames) for each in requests), desc='Images', unit='frame') as bar:
        for (owner, clip), wanted in by_place.items():
            readers[owner].check(clip)
            for index, image in _read(readers[owner], clip, {frame for each in wanted for frame in each.frames}):
                for request in wanted:
                    if index in request.frames:
                        shown = _prepare(image, request)
                        content = encode_image(shown, *picture_format)
                        _write(folder / _file_name(key, requests[request], index, picture_format), content)
                        sizes[request] = (shown.shape[0], shown.shape[1])
                        bar.update()
    return tuple(
        Stimulus(
            size=sizes[request],
            frame_rate=request.frame_rate,
            files=tuple(_file_name(key, stimulus, index, picture_format) for index in request.frames),
        )
        for request, stimulus in requests.items()
    )


def rank_for_checks(evaluation: Evaluation, owner: str, places: Sequence[Place]) -> list[Place]:
    """Return the places that differ clearly from their blurred copies, best first, or warn and return the best one."""
    reader, differences = EvaluatedClips(evaluation, owner), dict.fromkeys(places, 0.0)
    for clip, group in groupby(places, key=lambda place: place[0]):
        reader.check(clip)
        frames, length = {frame for _, frame in group if frame is not None}, reader.clips.num_frames(clip)
        for index, image in _read(reader, clip, frames or {length // 4, length // 2, 3 * length // 4}):
            sharp, blurred = (_prepare(image, Request(each, clip, (), None, owner=owner)) for each in (GOOD, BICUBIC))
            place = clip, index if frames else None
            differences[place] = max(differences[place], cv2.norm(sharp, blurred) / sharp.size**0.5)
    ranked = sorted(places, key=lambda place: -differences[place])
    if (best := differences[ranked[0]]) < _CLEAR_BLUR:
        get_logger().warning(
            f'No sampled frame of {owner} differs clearly from its blurred copy (at most {best:.1f} code values RMS), '
            'so careful participants may fail the attention check. Use clips with more detail, or pass --checks 0.'
        )
    return [place for place in ranked if differences[place] >= _CLEAR_BLUR] or ranked[:1]


def _owner_of(request: Request) -> str:
    return request.owner if request.source in (GOOD, BICUBIC) else request.source


def _file_name(key: str, stimulus: int, frame: int, picture_format: PictureFormat) -> str:
    return f'{derive(key, f"picture/{stimulus}/{frame}")[:32]}.{picture_format.image_format}'


def _read(reader: EvaluatedClips, clip: str, wanted: set[int]) -> Iterator[tuple[int, np.ndarray]]:
    """Yield the requested frames with their indices. Video files are decoded sequentially from the start."""
    if reader.clips.kind == 'videos':
        for index, image in enumerate(reader.read_frames(clip)):
            if index in wanted:
                yield index, image
    else:
        for index in sorted(wanted):
            yield index, next(reader.read_frames(clip, index, index + 1))


def _prepare(image: np.ndarray, request: Request) -> np.ndarray:
    if request.source not in (GOOD, BICUBIC):
        return image
    scale = _GT_SCALE if request.owner == GROUND_TRUTH else _RESULT_SCALE
    height, width = (side // scale * scale for side in image.shape[:2])
    if request.source == GOOD:
        return image[:height, :width]
    small = degrade_images([image], Degradation(type='BI', scale=scale))
    return cv2.resize(small, (width, height), interpolation=cv2.INTER_CUBIC)


def _write(path: Path, content: bytes) -> None:
    with naming(path):
        path.write_bytes(content)
        os.utime(path, (_FIXED_MTIME, _FIXED_MTIME))


@dataclass(frozen=True, kw_only=True)
class StudyOptions:
    """Options for creating a user study.

    Raises:
        InvalidValueError: If a value is out of range, or if two options conflict.
    """

    pairs: Annotated[Sequence[str], NOT_EMPTY]  # pairs of evaluated methods to compare, each as ``METHOD:OTHER``
    mode: ModeChoice = 'toggle'  # presentation mode; 'both' runs each comparison once in each mode
    frames: Annotated[int, POSITIVE] = 3  # number of evenly spaced frames per clip
    whole_clips: bool = False  # show whole clips instead of single frames
    clips: Sequence[str] | None = None  # clips to include, or None for all
    participants: Annotated[int, Range(minimum=1, maximum=100_000)] = 40  # number of participants
    trials: Annotated[int, POSITIVE] | None = None  # comparisons per participant, or None for all
    checks: Annotated[int, Range(minimum=0, maximum=100)] = 1  # number of attention checks of each of the two types
    practice: Annotated[int, Range(minimum=0, maximum=100)] = 2  # number of unscored practice trials
    seed: Annotated[int, NOT_NEGATIVE] = 0  # random seed for trial order and A/B assignment
    rules: Rules = field(default_factory=Rules)  # exclusion rules
    allow_no_difference: bool = False  # offer 'no difference' as an answer
    texts: Annotated[Sequence[str], NOT_EMPTY] = ('en',)  # language codes, or YAML files with custom page text
    image_format: Literal['png', 'webp'] = 'png'  # PNG is lossless
    quality: Annotated[int, Range(minimum=_VISUALLY_LOSSLESS, maximum=100)] = 95  # WebP quality
    frame_rate: Annotated[float, Range(above=0, maximum=1000)] = 24.0  # fps for clips that do not specify a frame rate

    def __post_init__(self) -> None:
        check_fields(self)


def make_study(source: Path, out: Path, options: StudyOptions) -> Study:
    """Create a user study from the evaluation results in ``source``.

    Writes ``study.json``, the participant links, an empty answer database and the study website to ``out``.

    Raises:
        FileExistsError: If the output folder already exists.
        DataError: If the evaluation, its frames or a text file is missing or invalid.
        InvalidValueError: If an option does not match the evaluation.
        OSError: If the study cannot be written.
    """
    evaluation = read_evaluation(source)
    texts = read_texts(options.texts)
    pairs = _parse_pairs(options.pairs, evaluation)
    clips = choose_clips(evaluation, options.clips)
    requests: Requests = {}
    comparisons = list(_list_comparisons(evaluation, clips, pairs, options, requests))
    plans = draw_turns(comparisons, num_participants=options.participants, num_trials=options.trials, seed=options.seed)
    key = secrets.token_hex(32)
    with atomic_folder(out) as folder:
        frames = folder / SITE / FRAMES
        frames.mkdir(parents=True)
        written = write_stimuli(evaluation, requests, frames, key, PictureFormat(options.image_format, options.quality))
        study = Study(
            id=secrets.token_hex(8),
            key=key,
            seed=options.seed,
            name=(source if source.is_dir() else source.parent).resolve().name,
            picture='lossless PNG, identical to the evaluated frames'
            if options.image_format == 'png'
            else f'WebP at quality {options.quality}, visually lossless but not identical to the evaluated frames',
            allow_no_difference=options.allow_no_difference,
            rules=options.rules,
            pairs=tuple((pair.method, pair.reference) for pair in pairs),
            stimuli=written,
            comparisons=tuple(comparisons),
            participants=tuple(Participant(token=secrets.token_urlsafe(16), turns=turns) for turns in plans),
            texts=texts,
        )
        write_atomic(folder / STUDY, format_study(study))
        (folder / STUDY).chmod(0o600)  # anyone who can read this file can impersonate every participant
        write_atomic(folder / LINKS, ''.join(f'{each.token}.html\n' for each in study.participants).encode())
        (folder / LINKS).chmod(0o600)
        AnswerStore.create(folder, study, read_study(folder)[1])
        write_pages(study, folder / SITE)
    return study


def _parse_pairs(texts: Sequence[str], evaluation: Evaluation) -> list[Pair]:
    pairs = [parse_pair(text, evaluation) for text in texts]
    seen: set[frozenset[str]] = set()
    for pair in pairs:
        if frozenset(pair) in seen:
            raise InvalidValueError(f'Duplicate method pair {pair.method}:{pair.reference}. List each pair only once.')
        seen.add(frozenset(pair))
    return pairs


def _list_comparisons(
    evaluation: Evaluation, clips: Sequence[str], pairs: Sequence[Pair], options: StudyOptions, requests: Requests
) -> Iterator[Comparison]:
    """Yield the pairwise comparisons for a user study: regular trials, attention checks and practice trials.

    As a side effect, each image or clip that needs to be generated is added to ``requests`` if not already present.
    """
    modes = _MODES[options.mode]
    # The original in a bicubic check is the ground truth if available, and otherwise the first method's result.
    good = GROUND_TRUTH if 'gt_root' in evaluation else pairs[0].method
    places = [(clip, frame) for clip in clips for frame in _places(evaluation, clip, options)]

    def compare(kind: Kind, mode: Mode, place: Place, sources: tuple[str, str], pair: int | None = None) -> Comparison:
        clip, frame = place
        rate = None if frame is not None else evaluation['clips'][clip]['frame_rate'] or options.frame_rate
        shown = tuple(range(len(evaluation['clips'][clip]['frames']))) if frame is None else (frame,)
        # An identical-image check stores its image twice, so that the file names do not give it away.
        wanted = (
            Request(source, clip, shown, rate, copy=int(kind == 'same' and is_second), owner=good)
            for is_second, source in enumerate(sources)
        )
        first, second = (requests.setdefault(request, len(requests)) for request in wanted)
        return Comparison(kind=kind, mode=mode, pair=pair, clip=clip, frame=frame, first=first, second=second)

    for index, pair in enumerate(pairs):
        for mode in modes:
            for place in places:
                yield compare('trial', mode, place, (pair.method, pair.reference), index)
    detailed = rank_for_checks(evaluation, good, places) if options.checks else places
    for index in range(options.checks):
        # Cycle through the frames and methods to avoid repeats.
        mode, method = modes[index % len(modes)], pairs[index % len(pairs)][index // len(pairs) % 2]
        yield compare('same', mode, places[index % len(places)], (method, method))
        yield compare('bicubic', mode, detailed[index % len(detailed)], (GOOD, BICUBIC))
    for index in range(options.practice):
        yield compare('practice', modes[index % len(modes)], detailed[-1 - index % len(detailed)], (GOOD, BICUBIC))


def _places(evaluation: Evaluation, clip: str, options: StudyOptions) -> list[int | None]:
    """Return the indices of the frames to show from a clip, or ``[None]`` to show the whole clip."""
    if options.whole_clips:
        return [None]
    length = len(evaluation['clips'][clip]['frames'])
    count = min(options.frames, length) if options.frames == StudyOptions.frames else options.frames
    try:
        return list(sample_frames(length, count))
    except InvalidValueError as error:
        raise InvalidValueError(f'Clip {clip}: {error}') from error
