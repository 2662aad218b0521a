"""Generation of a user study from evaluation results, including its images, web pages and participant links."""

import secrets
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Annotated, Literal, get_args

from dlvr_plugin.core.declarations import NOT_EMPTY, NOT_NEGATIVE, POSITIVE, Range, check_fields
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.filesystem.files import atomic_folder, write_atomic
from dlvr_plugin.tools.report.tradeoff import Pair, parse_pair
from dlvr_plugin.tools.scoring.evaluated_clips import choose_clips
from dlvr_plugin.tools.scoring.evaluation_file import GROUND_TRUTH, Evaluation, read_evaluation
from dlvr_plugin.tools.survey.answers import AnswerStore
from dlvr_plugin.tools.survey.page_texts import read_texts
from dlvr_plugin.tools.survey.plan import draw_turns, sample_frames
from dlvr_plugin.tools.survey.static_pages import write_pages
from dlvr_plugin.tools.survey.stimuli import (
    BICUBIC,
    GOOD,
    PictureFormat,
    Place,
    Request,
    Requests,
    rank_for_checks,
    write_stimuli,
)
from dlvr_plugin.tools.survey.study import (
    FRAMES,
    SITE,
    STUDY,
    Comparison,
    Kind,
    Mode,
    Participant,
    Rules,
    Study,
    format_study,
    read_study,
)

LINKS = 'links.txt'
_VISUALLY_LOSSLESS = 90  # minimum WebP quality; below this, compression artifacts would affect the ratings

ModeChoice = Literal['toggle', 'side-by-side', 'both']
_MODES: dict[ModeChoice, tuple[Mode, ...]] = {'toggle': ('toggle',), 'side-by-side': ('side',), 'both': get_args(Mode)}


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
