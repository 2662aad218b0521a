"""Entry point of ``dlvr restore``: pairs the inputs with output paths, and restores the unfinished ones."""

import errno
import os
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from dlvr_plugin.archs import NetworkSpec
from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.choices import VIDEO_SUFFIXES, Kind
from dlvr_plugin.core.errors import DataError, InvalidValueError, NonFiniteOutputError, UserError
from dlvr_plugin.core.platforms import FileInUseError, keep_freed_memory
from dlvr_plugin.core.system import is_out_of_memory
from dlvr_plugin.data.clips.clip_folders import IMAGE_SUFFIXES
from dlvr_plugin.data.clips.provenance import Mark, read_mark
from dlvr_plugin.data.video.source import FrameSource
from dlvr_plugin.tools.conversion.weight_files import blend
from dlvr_plugin.tools.engine.bundled_models import find_model
from dlvr_plugin.tools.engine.model_files import LoadedModel, load_generator, load_model
from dlvr_plugin.tools.engine.onnx_network import OnnxNetwork
from dlvr_plugin.tools.restoration.discovery import find_sources
from dlvr_plugin.tools.restoration.job import (
    RestoreOptions,
    VideoRestoration,
    parameters_of,
    suited_model,
)
from dlvr_plugin.tools.restoration.journal import RestoreJournal, differing, find_work
from dlvr_plugin.tools.restoration.output import WRITABLE, Targets, choose_container
from dlvr_plugin.tools.restoration.output_checks import check_targets, earlier_frames, mark_of
from dlvr_plugin.tools.restoration.pipeline import restore_video
from dlvr_plugin.tools.restoration.preview import PAGE, write_preview
from dlvr_plugin.tools.restoration.scan import Position

_OTHER_FILES = ('.avif', '.heic', '.jxl', '.exr', '.dpx', '.pdf', '.zip', '.lmdb', '.yuv', '.mp3', '.wav')


@dataclass(frozen=True, kw_only=True)
class OutputPaths:
    """Derives output paths from the command-line arguments of ``dlvr restore``.

    Attributes:
        out: The value of ``-o``, or None to write next to the input.
        write: The value of ``--write``, or None to infer the output type.
        force: The value of ``--force``.
        ending: The suffix added to the input name to form the default output name, such as ``_x4``.
        is_one: Whether the user passed a single input, as opposed to a folder of inputs or a glob pattern.
        name_video: A function that appends a suitable video file extension to a path.
    """

    out: Path | None
    write: str | None
    force: bool
    ending: str
    is_one: bool
    name_video: Callable[[FrameSource, Path], Path]

    def targets(self, source: FrameSource) -> Targets:
        """Return the output paths for an input.

        Raises:
            InvalidValueError: ``-o`` has an unsupported extension, or conflicts with the input type or ``--write``.
        """
        out = self.out
        if out == Path('-'):
            raise InvalidValueError('Writing to a pipe (-o -) is not supported. Pass a file or folder path instead.')
        suffix = out.suffix.lower() if out is not None and not out.is_dir() else ''
        if source.is_picture:
            return self._image_targets(source, suffix if self.is_one else '')
        self._check_suffix(suffix)
        kind = 'video' if source.info is not None else 'frames'
        default = f'{source.path.stem if source.info else source.name}{self.ending}'
        if out is None:
            base = source.path.with_name(default)
        elif not self.is_one:
            base = out / source.name
        elif suffix in WRITABLE:
            base, kind = out.with_suffix(''), 'video'
        elif out.is_dir() and not self._is_frame_folder(out, source):
            base = out / default
        else:
            base, kind = out, 'frames'
        write, video = self.write or kind, None
        if write == 'frames' and suffix in WRITABLE:
            raise InvalidValueError(
                f'-o {out} names a video, but --write frames writes none. Use --write both, or name a folder.'
            )
        if write != 'frames':
            video = base.with_name(base.name + suffix) if suffix in WRITABLE else self.name_video(source, base)
        return Targets(video, base if write != 'video' else None)

    def _check_suffix(self, suffix: str) -> None:
        if not self.is_one and suffix in VIDEO_SUFFIXES:
            raise InvalidValueError(f'With multiple inputs, -o must be a folder, got the video file {self.out}.')
        if suffix in (*VIDEO_SUFFIXES, *IMAGE_SUFFIXES, *_OTHER_FILES) and suffix not in WRITABLE:
            raise InvalidValueError(
                f'{self.out}: this output format is not supported. Use one of {", ".join(WRITABLE)} for a video, or '
                'pass a folder name for PNG frames.'
            )

    def _is_frame_folder(self, folder: Path, source: FrameSource) -> bool:
        """Return True if ``-o`` is an existing folder that should hold the frames directly, without a subfolder."""
        if folder.name in ('', '..') or self.write == 'video':
            return False
        video = self.name_video(source, folder) if self.write == 'both' else None
        if RestoreJournal(video or folder).exists() or earlier_frames(folder, source):
            return True
        # With --force, an empty folder also receives the frames of a video: scripts pass temporary folders this way.
        wants_frames = self.write == 'frames' or (self.write is None and (source.info is None or self.force))
        return wants_frames and not any(folder.iterdir()) and os.access(folder.absolute().parent, os.W_OK)

    def _image_targets(self, source: FrameSource, suffix: str) -> Targets:
        if self.write in ('video', 'both'):
            raise InvalidValueError(
                f'{source.path} is a single image and cannot be written as a video. Remove --write {self.write}.'
            )
        if suffix not in ('', '.png'):
            raise InvalidValueError(f'The output path for a single image must end in .png, got {self.out}.')
        if self.out is not None and suffix:
            return Targets(None, self.out)
        folder = source.path.parent if self.out is None else self.out
        is_next_to_input = folder.resolve() == source.path.parent.resolve()
        keeps_name = self.out is not None and not (is_next_to_input and source.path.suffix.lower() == '.png')
        return Targets(None, folder / f'{source.name}{"" if keeps_name else self.ending}.png')


@dataclass(frozen=True, kw_only=True)
class RestoreRequest:
    """The parsed and validated arguments of ``dlvr restore``."""

    inputs: Sequence[str]  # paths or glob patterns
    reading: Mapping[str, Any]  # keyword arguments of ``find_sources``
    model: str  # a checkpoint, or the name of a bundled model
    has_default_model: bool = False  # the user named no model
    option_file: Path | None
    imports: Sequence[str]
    blend: Path | None  # the checkpoint that the strength interpolates with
    options: RestoreOptions
    has_default_bits: bool = False  # the bit depth of PNG frames follows each input
    out: Path | None
    write: str | None
    force: bool
    without: tuple[Kind, ...]
    devices: Sequence[str]
    onnx_devices: Sequence[str] = ()  # explicit devices for an ONNX model, one per entry of ``devices``
    share: tuple[int, int]  # the zero-based index of this part, and the number of parts
    preview: int | None  # the number of frames to preview instead of restoring the inputs
    check_jobs: Callable[[Sequence[VideoRestoration], NetworkSpec | None], None]  # rejects flags that have no effect
    write_page: Callable[..., object]  # writes the HTML page of a preview, given its frames and a title


def restore(request: RestoreRequest) -> int:
    """Restore all inputs in order. An input that fails does not prevent the others from being restored.

    Returns:
        The number of inputs that failed. Their errors are logged.

    Raises:
        UserError: The model cannot be used, or the only input fails.
    """
    keep_freed_memory(any_size=True)
    problems: list[Exception] = []
    with _loaded(request) as (model, options):
        sources = find_sources(request.inputs, **request.reading, on_problem=problems.append)
        is_one = len(request.inputs) == 1 and [each.path for each in sources] == [Path(request.inputs[0]).absolute()]
        jobs = _make_jobs(request, sources, options, model, is_one=is_one)
        if not problems:  # an input that could not be opened may be the one that a flag is for
            request.check_jobs(jobs, model.generator.spec)
        for job in jobs:
            RestoreJournal(job.targets.first).remove_remains()
        if not is_one and jobs:
            jobs = without_results(jobs, model)
            jobs = without_finished(jobs, model, problems.append) if request.preview is None else jobs
        if len(problems) == 1 and not jobs:
            raise problems[0]
        for problem in problems:
            get_logger().error(str(problem))
        for job in jobs:
            try:
                with _explaining_failures(job, request):
                    sys.stdout.write(_run_job(job, model, request))
            except (UserError, FileExistsError, FileInUseError, PermissionError) as problem:
                if len(jobs) == 1 and not problems:
                    raise
                get_logger().error(f'Failed to restore {job.source.path}: {problem}')
                problems.append(problem)
    if problems:
        get_logger().error(f'Failed to restore {len(problems)} input(s). See the errors above.')
    return len(problems)


@contextmanager
def _loaded(request: RestoreRequest) -> Iterator[tuple[LoadedModel, RestoreOptions]]:
    """Load the requested model, and yield ``(model, options)``.

    With ``--blend``, the weights of two checkpoints are interpolated using ``--strength``. In that case, ``strength``
    is reset to 1 in the yielded options to avoid applying it again to the output frames.
    """
    options = request.options
    model = load_model(
        find_model(request.model),
        option_file=request.option_file,
        imports=request.imports,
        onnx_devices=request.onnx_devices,
    )
    if isinstance(net := model.generator.net, OnnxNetwork) and net.fixed_size and options.tile is None:
        options = replace(options, tile=0)  # smaller tiles would be padded back to the graph's size
    if not ((spec := model.generator.spec) and spec.takes == 'clip' and spec.step is None):
        # The windows have no effect, so they must not change the tags of the outputs.
        options = replace(options, engine=replace(options.engine, window=0, fade=0))
    if request.blend is None:
        yield model, options
        return
    with TemporaryDirectory(prefix='dlvr_') as folder:
        file = Path(folder) / 'blended.pth'  # a file, because other processes read it, and resuming compares its hash
        file.write_bytes(blend(request.blend, model.file, options.engine.strength, keeps_folders=True))
        blended = replace(model, file=file, generator=load_generator(file, network=model.network))
        yield blended, replace(options, engine=replace(options.engine, strength=1.0))


def _make_jobs(
    request: RestoreRequest,
    sources: Sequence[FrameSource],
    options: RestoreOptions,
    model: LoadedModel,
    *,
    is_one: bool,
) -> list[VideoRestoration]:
    """Create one restoration job per input.

    ``is_one`` is True if the user passed a single video rather than a folder of videos or a glob pattern.
    """
    spec, out, without = model.generator.spec, request.out, request.without
    factor = options.outscale or (spec.scale if spec is not None else None) or 1
    if out is not None and out.name not in ('', '..') and len(sources) == 1:
        is_one = is_one or out.suffix.lower() in VIDEO_SUFFIXES or RestoreJournal(out).exists()
    paths = OutputPaths(
        out=out,
        write=request.write,
        force=request.force,
        ending=_ending(options, factor),
        is_one=is_one,
        name_video=partial(
            choose_container, options=options.video, without=without, has_square_pixels=options.target_size is not None
        ),
    )
    make_job = partial(
        VideoRestoration,
        options=options,
        replaces=request.force,
        without=without,
        has_default_model=request.has_default_model,
    )
    with _suggesting_another_folder():  # containers are tried in the output folder
        jobs = [make_job(source=source, targets=paths.targets(source)) for source in sources]
    return [_with_depth_of_input(job, model) for job in jobs] if request.has_default_bits else jobs


def _with_depth_of_input(job: VideoRestoration, model: LoadedModel) -> VideoRestoration:
    """Give a job 16-bit frames if its input has more than 8 bits, unless it was started or finished with 8."""
    if (frames := job.targets.frames) is None or job.source.bit_depth <= 8:
        return job
    started = [known for _, known in find_work(RestoreJournal(job.targets.first), job.source.path)]
    with suppress(DataError):  # an unreadable input is reported when its job runs
        parameters = parameters_of(job, suited_model(job, model)) if started else {}
        if not all(differing(known, parameters) for known in started):
            return job
        if frames.exists() and not job.replaces and read_mark(frames) == _mark_of(job, model):
            return job
    return replace(job, options=replace(job.options, frame_bits=16))


def _ending(options: RestoreOptions, factor: float) -> str:
    """Return the suffix of the default output name, such as ``_x4`` or ``_1080p``."""
    if (size := options.target_size) is not None:
        return f'_{size.height}p' if size.width is None else f'_{size.width}x{size.height}'
    return '_restored' if factor == 1 else f'_x{factor:g}'


def _run_job(job: VideoRestoration, model: LoadedModel, request: RestoreRequest) -> str:
    """Restore or preview one input, and return a summary."""
    model = suited_model(job, model)
    if request.preview is None:
        return restore_video(job, model, devices=request.devices, share=request.share)
    strength = '' if job.options.engine.strength == 1 else f', strength {job.options.engine.strength:g}'
    write = partial(request.write_page, title=f'{job.source.path.name} before and after ({model.file.stem}{strength})')
    frames = write_preview(
        job.source, job.targets, job.options, model, device=request.devices[0], count=request.preview, on_frame=write
    )
    page, images = frames[0].before.with_name(PAGE), ', '.join(frame.both.name for frame in frames)
    return f'{page}: before/after comparison. Images: {images}.\n'


@contextmanager
def _explaining_failures(job: VideoRestoration, request: RestoreRequest) -> Iterator[None]:
    """Add troubleshooting hints to errors caused by non-finite outputs, insufficient memory or file permissions."""
    try:
        with _suggesting_another_folder():
            yield
    except NonFiniteOutputError as error:
        start, (number,) = job.options.start or Position(frame=0), error.args
        frame = f'frame {start.frame + number}' if start.frame is not None else f'frame {number} after --start'
        engine = job.options.engine
        advice = (
            f'Run the command without {"--bf16" if engine.bf16 else "--fp16"} and with --force'
            if engine.autocast
            else 'Try another model, and add --force'
        )
        raise DataError(
            f'{job.source.path}: the model {request.model} returned NaN or infinity for '
            + ('a preview frame. ' if request.preview else f'{frame}. The finished segments are saved. ')
            + f'{advice} to start over.'
        ) from error
    except Exception as error:
        if not is_out_of_memory(error):
            raise
        raise InvalidValueError(
            f'{job.source.path}: out of memory. Close other programs and run the same command again to resume, or '
            'start over with --force and a smaller --tile. Whole-clip models need the least memory without --chunk.'
        ) from error


@contextmanager
def _suggesting_another_folder() -> Iterator[None]:
    """Re-raise errors caused by an unwritable output folder with a hint to choose another folder with ``-o``."""
    try:
        yield
    except OSError as error:
        if isinstance(error, PermissionError) or error.errno == errno.EROFS:
            raise PermissionError(f'{str(error).rstrip(".")}. Choose a writable output folder with -o.') from error
        raise


def without_results(jobs: Sequence[VideoRestoration], model: LoadedModel) -> list[VideoRestoration]:
    """Filter out jobs whose input is a previously restored file, such as ``holiday_x4.mp4`` next to ``holiday.mp4``.

    Each skipped input is reported. As an exception, if all inputs were previously restored with different options, they
    are kept on the assumption that the user wants a second restoration pass.

    Raises:
        DataError: No jobs remain after filtering.
    """
    owners = {
        target.resolve(): job
        for job in jobs
        for target in job.targets
        if target is not None and target.resolve() != job.source.path.resolve()
    }
    marks = [read_mark(job.source.path) for job in jobs]
    wanted = _mark_of(jobs[0], model).options
    is_first_pass = all(mark is not None and mark.options != wanted for mark in marks)
    left = []
    for job, mark in zip(jobs, marks, strict=True):
        path = job.source.path.resolve()
        owner = owners.get(path)
        if owner is not None and mark is not None:
            effect = ', so --force can replace it' if owner.replaces else ''
            sys.stdout.write(
                f'{job.source.path}: treated as an earlier result of {owner.source.path.name} instead of an input'
                f'{effect}.\n'
            )
        elif mark is not None and not is_first_pass:
            sys.stdout.write(f'{job.source.path}: skipped, because it is an output of dlvr restore.\n')
        else:
            left.append(job)
    if not left:
        raise DataError('All inputs were generated by dlvr restore. To process one again, pass it as the only input.')
    return left


def without_finished(
    jobs: Sequence[VideoRestoration], model: LoadedModel, on_problem: Callable[[DataError], None]
) -> list[VideoRestoration]:
    """Filter out jobs that are already complete or would overwrite another file, and return the remaining jobs.

    A message is printed for each completed job, and ``on_problem`` receives the error for each conflict.
    """
    inputs, left, taken = {job.source.path.resolve() for job in jobs}, [], dict[Path, Path]()
    for job in jobs:
        first, source = job.targets.first, job.source.path
        found = [target for target in job.targets if target is not None and target.exists()]
        if first in taken:
            on_problem(
                DataError(
                    f'{source} and {taken[first]} would both be written to {first}. Restore {source.name} in a '
                    'separate command, and choose a different path with -o.'
                )
            )
        elif not found or (RestoreJournal(first).exists() and inputs.isdisjoint(each.resolve() for each in found)):
            left.append(job)
        elif {read_mark(target) for target in job.targets if target is not None} == {_mark_of(job, model)}:
            sys.stdout.write(f'{first}: already done.\n')
        elif (replaceable := _is_replaceable(job, found, inputs)) and job.replaces:
            left.append(job)
        else:
            on_problem(
                DataError(
                    f'{found[0]} already exists and does not match the current options or the contents of {source}, '
                    'so this input is skipped. Choose a different path with -o'
                    + (', or overwrite the output with --force.' if replaceable else ', or move or rename it.')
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


def _mark_of(job: VideoRestoration, model: LoadedModel) -> Mark:
    return mark_of(parameters_of(job, suited_model(job, model)), job.without if job.targets.video is not None else ())
