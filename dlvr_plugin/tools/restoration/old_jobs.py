"""Support for resuming restoration jobs started by earlier versions, and for recognizing their outputs."""

from dataclasses import replace
from fractions import Fraction
from pathlib import Path

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.choices import DEFAULT_STEADY_STRENGTH
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.regular_files import hash_file
from dlvr_plugin.tools.engine.bundled_models import EARLIER_MODELS, PREVIOUS_DEFAULT, SMOOTH_MODEL, find_model
from dlvr_plugin.tools.engine.model_files import LoadedModel
from dlvr_plugin.tools.restoration.job import VideoRestoration, load_bundled, parameters_of, without_windows
from dlvr_plugin.tools.restoration.journal import Plan, RestoreJournal, differing, find_work, follow_link
from dlvr_plugin.tools.restoration.sources import FrameSource, ImageSource, VideoSource

_FRAME_TOLERANCE = 2  # the frame count in a video's header may be off by this much


def earlier_model_file(name: str) -> Path | None:
    """Return the checkpoint that version 0.2 bundled under ``name``, or None if that model was not replaced."""
    return find_model(EARLIER_MODELS[name]) if name in EARLIER_MODELS else None


def earlier_versions(job: VideoRestoration, earlier: Path | None) -> list[tuple[VideoRestoration, Path]]:
    """Return the job and the checkpoint that the same command resulted in under each earlier release.

    ``earlier`` is the result of ``earlier_model_file`` for the model that the user named.
    """
    if not job.has_default_model:
        return [] if earlier is None else [(job, earlier)]
    job = replace(job, has_default_model=False)
    versions = [(job, find_model(SMOOTH_MODEL))]
    if job.options.engine.steady in (0, DEFAULT_STEADY_STRENGTH):  # releases before 0.4 had no flicker removal
        plain = replace(job, options=replace(job.options, engine=replace(job.options.engine, steady=0.0)))
        versions += [(plain, find_model(name)) for name in (PREVIOUS_DEFAULT, EARLIER_MODELS[PREVIOUS_DEFAULT])]
    return versions


def as_started(job: VideoRestoration, model: LoadedModel, earlier: Path | None) -> tuple[VideoRestoration, LoadedModel]:
    """Return the job and the model to run.

    A job that was started with a model of an earlier release resumes with that model, so that the video does not change
    appearance partway through. Otherwise, the arguments are returned unchanged.
    """
    _keep_flagged_order(job, model)
    job = _keep_chunks(job, model)
    for old_job, file in earlier_versions(job, earlier):
        for found, known in find_work(RestoreJournal(job.targets.first), job.source.path):
            # Compare the model first, because the other parameters require a pass over the whole input.
            if known.get('model') == hash_file(file) and not differing(
                known, parameters_of(old_job, load_bundled(file))
            ):
                get_logger().info(
                    f'{job.source.path}: resuming with the model that started this job, named {file.stem}. To start '
                    f'over with {model.file.stem}, delete {follow_link(found)}.'
                )
                return old_job, load_bundled(file)
    return job, model


def _keep_chunks(job: VideoRestoration, model: LoadedModel) -> VideoRestoration:
    """Return the job without fading windows if it was started without them, as all jobs were up to version 0.8."""
    old_job = replace(job, options=without_windows(job.options))
    for found, known in (
        find_work(RestoreJournal(job.targets.first), job.source.path) if job.options.engine.window else ()
    ):
        if known.get('model') == model.sha256 and not differing(known, parameters_of(old_job, model)):
            get_logger().info(
                f'{job.source.path}: resuming in the chunks that this job was started with. To start over with fading '
                f'windows, delete {follow_link(found)}.'
            )
            return old_job
    return job


def _keep_flagged_order(job: VideoRestoration, model: LoadedModel) -> None:
    """Follow the interlace flags if an unfinished job did, as all jobs did up to version 0.4."""
    source = job.source
    if not isinstance(source, VideoSource) or source.field_order == source.flagged_order:
        return
    for found, known in find_work(RestoreJournal(job.targets.first), source.path):
        changed = set(differing(known, parameters_of(job, model))) - {'model', 'network', 'steady', 'window', 'fade'}
        if changed == {'deinterlace'} and known.get('deinterlace') == source.flagged_order:
            get_logger().warning(
                f'{source.path}: resuming with the flagged field order, which this job was started with. To start over '
                f'with the detected order, delete {follow_link(found)}.'
            )
            source.field_order = source.flagged_order
            return


def read_as_planned(source: FrameSource, plan: Plan) -> bool:
    """Configure a video source to decode frames the same way as the version that started the job.

    Return True if this changes the video metadata in ``source.info``.
    """
    if not isinstance(source, VideoSource):
        return False
    if plan.has_old_output:
        source.take_old_tone_mapping()
    return plan.has_old_times and source.take_old_times()


def looks_restored(path: Path, job: VideoRestoration, model: LoadedModel) -> bool:
    """Guess whether ``path`` is the output of ``job`` by comparing frame counts and frame sizes.

    This is a fallback for files written by older versions, which did not tag their outputs.
    """
    if job.options.target_size is not None:  # those versions did not have this option
        return False
    spec = model.generator.spec
    factor = job.options.outscale or (spec.scale if spec is not None else None) or 1
    try:
        found: FrameSource = ImageSource(path, frame_rate=Fraction(24)) if path.is_dir() else VideoSource(path)
        sizes = [sorted(next(source.read()).image.shape[:2]) for source in (job.source, found)]  # one may be rotated
    except (DataError, StopIteration):
        return False
    is_as_long = abs(found.announced - job.source.announced) <= (_FRAME_TOLERANCE if job.source.info else 0)
    return is_as_long and sizes[1] == [max(1, round(side * factor)) for side in sizes[0]]
