"""Chooses the output paths of ``dlvr restore`` from ``-o``, ``--write`` and the input."""

import os
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from dlvr_plugin.core.choices import VIDEO_SUFFIXES
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.data.clips.clip_folders import IMAGE_SUFFIXES
from dlvr_plugin.data.video.source import FrameSource
from dlvr_plugin.tools.restoration.journal import RestoreJournal
from dlvr_plugin.tools.restoration.output import WRITABLE, Targets
from dlvr_plugin.tools.restoration.output_checks import earlier_frames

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
