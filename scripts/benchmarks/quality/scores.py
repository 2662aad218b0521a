"""Computes the columns of the benchmark's tables with the code of ``dlvr evaluate``, which caches them by content.

artifacts.py defines the columns Aliasing and Contrast, and dino.py the DINOv2 distance. Minutes is the number of
iterations times the lowest decile of the step times. In the stored results, it is for one AMD EPYC core.
"""

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

import numpy as np
from artifacts import aliasing, coarse_contrast
from dino import DINO

from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.metrics import METRICS, mosaic
from dlvr_plugin.metrics.spec import MetricNetwork
from dlvr_plugin.runs.evaluation.protocol import Protocol
from dlvr_plugin.tools.scoring.evaluation_run import EvaluationRun

_GRID = 4  # pixels: the scale of the upscaling tasks, and the stride of DMPHN's features


def load_networks(alexnet: Path | None, vgg16: Path | None, device: str) -> dict[str, MetricNetwork]:
    """Load the networks of LPIPS and DISTS. A path of None downloads torchvision's file on first use."""
    return {
        'lpips': METRICS['lpips'].weights.load(net='alex', weights=alexnet, device=device),
        'dists': METRICS['dists'].weights.load(weights=vgg16, device=device),
    }


def _frames(reader: ClipReader) -> Iterator[np.ndarray]:
    return (frame for clip in reader.names for frame in reader.read_frames(clip))


def score_set(
    gt: Path, restored: Sequence[Path], networks: Mapping[str, MetricNetwork], journal: Path
) -> list[dict[str, float]]:
    """Return the scores of each folder of restored clips, averaged over the clips.

    The three slow metrics use the middle of each clip, because its other frames show nearly the same content. PSNR and
    tOF skip the first and the last frame. The mosaic and the aliasing are pooled over all frames, since they are noisy
    on a single crop.
    """
    METRICS.setdefault(DINO.name, DINO)
    truth, results = ClipReader(gt), {folder.name: ClipReader(folder) for folder in restored}
    found: dict[str, dict[str, list[float]]] = {name: {} for name in results}
    for length in sorted({truth.num_frames(clip) for clip in truth.names}):
        clips = [clip for clip in truth.names if truth.num_frames(clip) == length]
        quick = (['psnr', 'grid', 'tof'], 1) if length > 1 else (['psnr', 'grid'], 0)
        for metrics, skipped in ((['lpips', 'dists', DINO.name], (length - 1) // 2), quick):
            settings = {'protocol': Protocol(skip_frames=skipped), 'networks': networks, 'journal': journal}
            evaluation = EvaluationRun(truth, results, metrics=metrics, clips=clips, num_workers=0, **settings).run()
            for name, method in evaluation['methods'].items():
                for metric in metrics:
                    found[name].setdefault(metric, []).extend(each['mean'][metric] for each in method['clips'].values())
    for name, reader in results.items():
        found[name]['mosaic'] = mosaic(_frames(reader))[:1]
        found[name]['aliasing'] = [aliasing(_frames(reader), _GRID)]
        found[name]['contrast'] = list(map(coarse_contrast, _frames(reader), _frames(truth)))
    return [{metric: float(np.mean(values)) for metric, values in found[folder.name].items()} for folder in restored]
