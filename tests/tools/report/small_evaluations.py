"""Helpers that write small evaluations (clips and ``metrics.json``) for report and user study tests."""

import hashlib
import json
import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import cv2
import numpy as np

from dlvr_plugin.runs.evaluation.json_text import format_json


def write_evaluation(
    root: Path,
    *,
    methods: Sequence[str],
    clips: Sequence[str],
    num_frames: int,
    image_of: Callable[[int, int, int], np.ndarray],
    metrics: Mapping[str, Any] | None = None,
    result_of: Callable[[int, int], dict[str, Any]] = lambda method, clip: {'mean': {}, 'frames': {}},
    protocol: Mapping[str, Any] | None = None,
) -> Path:
    """Write clips and a matching ``metrics.json``, and return the evaluation folder.

    ``image_of(method, clip, frame)`` returns each image, with the ground truth as the last method index.
    ``result_of(method, clip)`` returns the metrics for each clip.
    """
    size = image_of(0, 0, 0).shape[:2]
    roots = [root / 'clips' / name for name in (*map(str, range(len(methods))), 'gt')]
    for owner, folder in enumerate(roots):
        for clip, name in enumerate(clips):
            write_clip(folder / name, [image_of(owner, clip, frame) for frame in range(num_frames)])
    entries = {}
    for owner, method in enumerate(methods):
        per_clip = {
            name: {**result_of(owner, clip), 'sha256': hash_clip(roots[owner], name)} for clip, name in enumerate(clips)
        }
        mean = {name: float(np.mean([each['mean'][name] for each in per_clip.values()])) for name in metrics or {}}
        ends = {name: None if math.isinf(each) else [each - 0.01, each + 0.01] for name, each in mean.items()}
        intervals = {name: {'frames': each, 'clips': None} for name, each in ends.items()}
        entries[method] = {'root': str(roots[owner]), 'mean': mean, 'intervals': intervals, 'clips': per_clip}
    clip = {'size': list(size), 'frames': [f'{frame:08d}' for frame in range(num_frames)], 'frame_rate': None}
    evaluation = {
        'format': 1,
        'protocol': protocol or {},
        'versions': {'numpy': '2.0'},
        'metrics': metrics or {},
        'gt_root': str(roots[-1]),
        'clips': {name: {**clip, 'sha256': hash_clip(roots[-1], name)} for name in clips},
        'methods': entries,
    }
    (root / 'evaluation').mkdir()
    (root / 'evaluation/metrics.json').write_text(format_json(evaluation))
    return root / 'evaluation'


def write_clip(folder: Path, images: Sequence[np.ndarray]) -> None:
    folder.mkdir(parents=True)
    for index, image in enumerate(images):
        assert cv2.imwrite(str(folder / f'{index:08d}.png'), image)


def hash_clip(root: Path, clip: str) -> dict[str, str]:
    return {path.name: hashlib.sha256(path.read_bytes()).hexdigest() for path in sorted((root / clip).iterdir())}


@contextmanager
def edited(folder: Path) -> Iterator[dict[str, Any]]:
    """Yield the parsed ``metrics.json`` for editing, and write it back afterward."""
    content = json.loads((folder / 'metrics.json').read_text())
    yield content
    (folder / 'metrics.json').write_text(format_json(content))
