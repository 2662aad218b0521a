"""Several videos by one command: which are left to restore, whatever earlier commands have made of them."""

import sys
from collections.abc import Callable, Sequence
from fractions import Fraction
from pathlib import Path

from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.restoration.journal import RestoreJournal
from dlvr_plugin.restoration.output_checks import check_targets
from dlvr_plugin.restoration.pipeline import VideoRestoration, parameters_of
from dlvr_plugin.restoration.provenance import Mark, mark_of, read_mark
from dlvr_plugin.restoration.sources import FrameSource, ImageSource, VideoSource
from dlvr_plugin.restoration.workers import Model

_ABOUT = 2  # frames by which the number that a video announces may be off


def without_results(jobs: Sequence[VideoRestoration], model: Model) -> list[VideoRestoration]:
    """Leave out inputs that are results themselves, such as ``holiday_x4.mp4`` beside ``holiday.mp4``.

    Results of other commands are restored where nothing else was named: they may be a first pass.

    Raises:
        DataError: Nothing is left.
    """
    owners = {target.resolve(): job for job in jobs for target in job.targets if target is not None}
    marks = [read_mark(job.source.path) for job in jobs]
    is_first_pass = None not in marks and _mark_of(jobs[0], model).options not in {
        mark.options for mark in marks if mark is not None
    }
    left = []
    for job, mark in zip(jobs, marks, strict=True):
        path = job.source.path.resolve()
        if path in owners:  # of which it is said whether they are done
            is_result = mark is not None or _looks_restored(path, owners[path], model)
        else:
            is_result = mark is not None and not is_first_pass
            if is_result:
                sys.stdout.write(f'{job.source.path}: left out, as the result of a restoration.\n')
        if not is_result:
            left.append(job)
    if not left:
        raise DataError('All inputs are results of such a command. Name one alone to restore it again.')
    return left


def without_finished(
    jobs: Sequence[VideoRestoration],
    model: Model,
    on_problem: Callable[[DataError], None],
    earlier: Model | None = None,
) -> list[VideoRestoration]:
    """Leave out videos whose results are there; say which.

    One whose result would have the name of another file is left out, too, and ``on_problem`` gets the error.
    Results of ``earlier``, the network that had the model's name before, are done unless they are to be replaced.
    """
    inputs, left, taken = {job.source.path.resolve() for job in jobs}, [], dict[Path, Path]()
    for job in jobs:
        first, source = job.targets.first, job.source.path
        there = [target for target in job.targets if target is not None and target.exists()]
        if first in taken:
            on_problem(
                DataError(
                    f'{source} and {taken[first]} would have results of one name, {first}. Restore {source.name} by a '
                    'command of its own, with another name by -o.'
                )
            )
        elif not there or (RestoreJournal(first).exists() and inputs.isdisjoint(each.resolve() for each in there)):
            left.append(job)
        elif done := _why_done(job, model) or (earlier and not job.replaces and _why_done(job, earlier)):
            sys.stdout.write(f'{first}: {done}\n')
        elif (replaceable := _is_replaceable(job, there, inputs)) and job.replaces:
            left.append(job)
        else:
            on_problem(
                DataError(
                    f'{there[0]} exists already, and is not what this command makes of {source} as it is now. It '
                    'stays, and the input is not restored. Choose another place with -o'
                    + (', or replace it with --force.' if replaceable else ', or move it away.')
                )
            )
        taken.setdefault(first, source)
    return left


def _is_replaceable(job: VideoRestoration, existing: Sequence[Path], inputs: set[Path]) -> bool:
    """Return True if ``--force`` would replace the existing results of a job."""
    try:
        check_targets(job.targets, RestoreJournal(job.targets.first), job.source, replaces=True)
    except (DataError, FileExistsError, InvalidValueError):
        return False
    return inputs.isdisjoint(each.resolve() for each in existing)


def _mark_of(job: VideoRestoration, model: Model) -> Mark:
    return mark_of(parameters_of(job, model), job.without if job.targets.video is not None else ())


def _why_done(job: VideoRestoration, model: Model) -> str:
    """Return in words why a video is finished, nothing where it is not."""
    results = [target for target in job.targets if target is not None]
    marks = {read_mark(result) for result in results}
    if marks == {_mark_of(job, model)}:
        return 'done already.'
    if marks == {None} and not job.replaces and all(_looks_restored(result, job, model) for result in results):
        return 'taken for done by an older version, by its size and length. Move it away to restore it again.'
    return ''


def _looks_restored(path: Path, job: VideoRestoration, model: Model) -> bool:
    """Tell whether a file without a mark has as many frames as the result of a video, and their size."""
    spec = model.generator.spec
    factor = job.options.outscale or (spec.scale if spec is not None else None) or 1
    try:
        found: FrameSource = ImageSource(path, frame_rate=Fraction(24)) if path.is_dir() else VideoSource(path)
        sizes = [sorted(next(source.read()).image.shape[:2]) for source in (job.source, found)]  # one may be turned
    except (DataError, StopIteration):
        return False
    is_as_long = abs(found.announced - job.source.announced) <= (_ABOUT if job.source.info else 0)
    return is_as_long and sizes[1] == [max(1, round(side * factor)) for side in sizes[0]]
