"""Prepares the validation and test sets, and restores them with a checkpoint."""

import argparse
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import NamedTuple

import numpy as np
import torch
from cache_basicvsr import FEATURES, CachedBasicVSR, cache_clips
from downloads import SETS as FOLDER
from downloads import fetch_set
from sheets import to_images, to_tensor

from dlvr_plugin.core.filesystem.files import atomic_folder
from dlvr_plugin.core.filesystem.regular_files import hash_file
from dlvr_plugin.core.progress_bar import progress_bar
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.data.preparation.build import write_clip
from dlvr_plugin.ops.resize import bicubic_downsample
from dlvr_plugin.runs.inference.strategies import ScenePart
from dlvr_plugin.tools.engine.engine import Engine, EngineOptions, to_image
from dlvr_plugin.tools.engine.model_files import load_model
from dlvr_plugin.tools.engine.winograd import with_winograd
from dlvr_plugin.tools.scoring.parts import digest_of
from dlvr_plugin.weights.checkpoint import read_weights
from dlvr_plugin.weights.model_zoo import BASICVSR, fetch_model, resolve_weights

FRAMES = Path('results/benchmark/frames')
SCALE = 4


class ClipSet(NamedTuple):
    """Ground-truth clips of sources.yml. Their input is downsampled with the bicubic kernel, unless it is given."""

    source: str
    crops: tuple[int, int]  # rows and columns of the crops per clip, for contact sheets and blind pairs
    inputs: str | None = None
    size: tuple[int, int] | None = None  # height and width of a central crop


SETS = {
    'DAVIS': ClipSet('DAVIS', (1, 2)),
    'DAVIS_crops': ClipSet('DAVIS', (1, 1), size=(192, 256)),
    'Vid4': ClipSet('Vid4', (2, 2)),
    'REDS': ClipSet('REDS', (2, 4)),
    'REDS_deblurring': ClipSet('REDS', (2, 4), inputs='REDS_blurred'),
}


def derive(source: Path, target: Path, change: Callable[[str, np.ndarray], Iterable[np.ndarray]]) -> Path:
    """Write a function of the name and the BGR frames (T, h, w, 3) of each clip, unless the target exists."""
    if not target.exists():
        reader = ClipReader(source)
        with atomic_folder(target) as partial:
            for clip in reader.names:
                write_clip(partial / clip, change(clip, np.stack(list(reader.read_frames(clip)))))
    return target


def prepare_truth(name: str, host: str) -> Path:
    """Download a set, and return its ground truth, whose frames have the same names as the restored ones."""

    def crop(_: str, frames: np.ndarray) -> np.ndarray:
        height, width = SETS[name].size or frames.shape[1:3]
        return frames[:, (frames.shape[1] - height) // 2 :, (frames.shape[2] - width) // 2 :][:, :height, :width]

    return derive(fetch_set(SETS[name].source, host), FRAMES / 'truth' / name, crop)


def cache_features(name: str, host: str) -> Path:
    """Cache the propagation of the official BasicVSR, which all its fine-tuned versions share."""
    cache_clips(fetch_model(BASICVSR), fetch_set(name, host), cache := FOLDER / f'{name}_cache')
    return cache


def restore(weights: Path, start: str, name: str, args: argparse.Namespace) -> Path:
    """Restore a set with a version of the model ``start``, and return the folder of the clips."""
    target = FRAMES / digest_of([hash_file(weights), start])[:12] / name
    if target.exists():
        return target
    truth, blurred = prepare_truth(name, args.mirror), SETS[name].inputs
    tensors = read_weights(weights)
    if start == BASICVSR:
        (net := CachedBasicVSR()).load_state_dict(tensors)
        reconstruct = with_winograd(net.eval()) if args.device == 'cpu' else net.eval().to(args.device)
        cache = cache_features(name, args.mirror)
    else:
        (generator := load_model(resolve_weights(start)).generator).net.load_state_dict(tensors)
        engine = Engine(generator, EngineOptions(device=args.device, padding='reflection_circle'))

    def restored(clip: str, frames: np.ndarray) -> Iterator[np.ndarray]:
        if start == BASICVSR:
            for features in torch.from_numpy(np.load(cache / clip / FEATURES)).permute(0, 3, 1, 2):
                yield to_images(reconstruct(features[None, None].to(args.device).float())[0])[0]
        else:
            low = (frames if blurred else to_images(bicubic_downsample(to_tensor(frames), SCALE)))[..., ::-1].copy()
            for frame in engine.restore(engine.restorer(low.shape[1:3]), low, ScenePart(0, len(low), 0, len(low))):
                yield to_image(frame)[..., ::-1]

    with torch.no_grad():
        return derive(
            fetch_set(blurred, args.mirror) if blurred else truth,
            target,
            lambda clip, frames: progress_bar(restored(clip, frames), desc=clip, total=len(frames), unit='frame'),
        )
