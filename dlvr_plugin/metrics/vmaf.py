"""VMAF, computed with an ffmpeg build that includes libvmaf."""

import functools
import json
import shutil
import subprocess
import tempfile
from collections.abc import Iterable
from pathlib import Path
from typing import Annotated

import numpy as np

from dlvr_plugin.core.choices import Crop
from dlvr_plugin.core.declarations import NOT_NEGATIVE
from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.metrics.frames import check_size, crop_slices, in_color
from dlvr_plugin.metrics.spec import MetricContext, MetricSpec, for_basicsr, register

_MIN_SIDE = 17  # pixels; libvmaf fails on smaller frames


def vmaf(restored: Iterable[np.ndarray], ground_truth: Iterable[np.ndarray], *, num_threads: int = 1) -> list[float]:
    """Compute the Video Multi-Method Assessment Fusion (VMAF) score of every frame in a clip.

    Args:
        restored: At least two restored frames (h, w, 3), BGR, uint8.
        ground_truth: The same number of ground-truth frames, of the same size.
        num_threads: Number of threads for libvmaf.

    Returns:
        One score per frame, from 0 to 100. Higher is better.

    Raises:
        DataError: If no ffmpeg with libvmaf is found, or ffmpeg fails.
        InvalidValueError: If there are fewer than two frames, the frames are too small, or the frame counts or
            sizes differ.

    Source: Netflix's libvmaf with its default model, run through ffmpeg, which converts RGB to BT.709 YUV 4:2:0.
    """
    ffmpeg = find_ffmpeg()
    with tempfile.TemporaryDirectory(prefix='dlvr_vmaf_') as folder:
        path, path2 = Path(folder, 'restored.bgr'), Path(folder, 'ground_truth.bgr')
        count, size = _write_raw(path, restored)
        count2, size2 = _write_raw(path2, ground_truth)
        if (count, size) != (count2, size2) or count < 2:
            raise InvalidValueError(
                'VMAF requires two clips of the same length and size with at least two frames, got '
                f'{count} frames of size {size} and {count2} frames of size {size2} (h, w).'
            )
        log = Path(folder) / 'vmaf.json'
        raw = ['-f', 'rawvideo', '-pix_fmt', 'bgr24', '-video_size', f'{size[1]}x{size[0]}', '-i']
        to_yuv = 'scale=out_color_matrix=bt709,format=yuv420p'
        graph = (
            f'[0:v]{to_yuv}[restored];[1:v]{to_yuv}[truth];'
            f'[restored][truth]libvmaf=log_fmt=json:log_path={log.name}:n_threads={num_threads}'
        )
        command = [ffmpeg, '-hide_banner', '-loglevel', 'error', '-nostdin']
        command += [*raw, path.name, *raw, path2.name, '-lavfi', graph, '-f', 'null', '-']
        result = _run(command, cwd=folder)
        if result.returncode or not log.is_file():
            raise DataError(f'Failed to compute VMAF with {ffmpeg}: {result.stderr.strip()[-500:]}')
        return [float(frame['metrics']['vmaf']) for frame in json.loads(log.read_bytes())['frames']]


def _run(command: list[str], cwd: str | None = None) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, cwd=cwd, capture_output=True, encoding='utf-8', errors='replace', check=False)


def _write_raw(path: Path, frames: Iterable[np.ndarray]) -> tuple[int, tuple[int, ...]]:
    """Write frames to a raw video file and return their count and size (h, w)."""
    count, size = 0, (0, 0)
    with path.open('wb') as file:
        for frame in frames:
            check_size(frame, _MIN_SIDE, 'VMAF')
            if count and frame.shape[:2] != size:
                raise InvalidValueError(
                    f'VMAF requires a constant frame size (h, w), got {size} and {frame.shape[:2]}.'
                )
            count, size = count + 1, frame.shape[:2]
            file.write(np.ascontiguousarray(in_color(frame)).tobytes())
    return count, size


def ffmpeg_version() -> str:
    """Return the version of the ffmpeg binary used for VMAF."""
    return _run([find_ffmpeg(), '-version']).stdout.split('version ')[-1].split(' ')[0]


@functools.cache
def find_ffmpeg() -> str:
    """Return the path of an ffmpeg binary with libvmaf, trying the system's first and then imageio-ffmpeg's.

    Raises:
        DataError: If neither binary is available with libvmaf.
    """
    candidates = [shutil.which('ffmpeg')]
    try:
        import imageio_ffmpeg

        candidates.append(imageio_ffmpeg.get_ffmpeg_exe())
    except (ImportError, RuntimeError):
        pass  # the package is optional and may be installed without its binary
    for candidate in filter(None, candidates):
        if 'libvmaf' in _run([candidate, '-hide_banner', '-filters']).stdout:
            return candidate
    raise DataError('VMAF requires an ffmpeg build with libvmaf, but none was found. Run pip install imageio-ffmpeg.')


@for_basicsr
def calculate_vmaf(
    img: Iterable[np.ndarray],
    img2: Iterable[np.ndarray],
    *,
    crop: Crop | None = None,
    crop_border: Annotated[int, NOT_NEGATIVE] | None = None,
) -> list[float]:
    """Return the per-frame VMAF between two clips. Higher is better.

    Args:
        img: Restored frames (h, w, 3), BGR, uint8.
        img2: Ground-truth frames of the same size.
        crop: Region to evaluate: the whole frame ('none'), the frame without its border ('border'), or TecoGAN's
            center crop ('tecogan'); None is 'border' if crop_border is given, and otherwise 'none'.
        crop_border: Number of pixels to crop from each edge; None is 8 if crop is 'border'.
    """
    restored, truth = ((each[crop_slices(each.shape, crop, crop_border)] for each in clip) for clip in (img, img2))
    return vmaf(restored, truth)


calculate_vmaf.takes_clip = True  # type: ignore[attr-defined]


def _measure(restored: Iterable[np.ndarray], truth: Iterable[np.ndarray], context: MetricContext) -> list[float]:
    return calculate_vmaf(restored, truth, **context.settings)


register(
    MetricSpec(
        name='vmaf',
        label='VMAF',
        summary="Netflix's video quality score, 0 to 100; needs ffmpeg with libvmaf (pip install imageio-ffmpeg)",
        direction='higher',
        decimals=2,
        aspect='perception',
        looks_at='clip',
        settings={'crop': 'other_crop', 'crop_border': 'crop_border'},
        measure=_measure,
        tool_versions={'ffmpeg': ffmpeg_version},
        check_tools=find_ffmpeg,
        function=calculate_vmaf,
    )
)
