"""Compare window lengths for whole-clip networks on tripod shots and moving clips from DAVIS 2016, and print a CSV.

A tripod shot is one frame with new noise of 0.7 gray levels in each input frame. A step is the mean change between
consecutive restored frames, in gray levels. 'chunks' is --chunk 30 --chunk-overlap 10, and 'short' has nine frames.

results/window_lengths.csv is the reason for 16 frames: windows of 12 need more work, and windows of 20 drift more.
Small frames may understate the benefit of longer windows on moving clips.
"""

import argparse
from pathlib import Path

import cv2
import numpy as np
from basicsr.utils.matlab_functions import imresize

from dlvr_plugin.inference.strategies import ScenePart
from dlvr_plugin.tools.engine.bundled_models import find_model
from dlvr_plugin.tools.engine.engine import Engine, EngineOptions, to_image
from dlvr_plugin.tools.engine.model_files import load_generator

CLIPS = {'tripod': ('goat', 'dance-twirl'), 'moving': ('camel', 'dance-twirl', 'goat')}
HEADER = 'psnr,worst_psnr,largest_step,median_step'


def make_pair(frames: list[np.ndarray], kind: str) -> tuple[np.ndarray, np.ndarray]:
    """Return the ground truth and the input (T, H, W, 3) of a tripod shot or a moving clip."""
    gt = np.stack(frames[:1] * len(frames) if kind == 'tripod' else frames)
    lq = np.stack([imresize(frame.astype(np.float32), 0.25) for frame in gt])
    noise = np.random.default_rng(0).normal(0, 0.7 if kind == 'tripod' else 0, lq.shape)
    return gt, (lq + noise).round().clip(0, 255).astype(np.uint8)


def score(restored: np.ndarray, gt: np.ndarray) -> str:
    """Return the values of ``HEADER``."""
    restored = restored.astype(np.float32)
    psnr = 10 * np.log10(255**2 / np.square(restored - gt[: len(restored)]).mean((1, 2, 3)))
    steps = np.abs(np.diff(restored, axis=0)).mean((1, 2, 3))
    return ','.join(f'{each:.2f}' for each in (psnr.mean(), psnr.min(), steps.max(), np.median(steps)))


def restore(model: str, lq: np.ndarray, split: str) -> np.ndarray:
    """Restore a clip with a split such as 16/4."""
    window, fade = map(int, split.split('/')) if '/' in split else (0, 0)
    lq = lq[:9] if split == 'short' else lq
    engine = Engine(load_generator(find_model(model)), EngineOptions(window=window, fade=fade))
    frames = engine.restore(engine.restorer(lq.shape[1:3]), lq, ScenePart(0, len(lq), 0, len(lq)))
    return np.stack(list(map(to_image, frames)))


if __name__ == '__main__':
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('davis', type=Path, help='folder with the clips of DAVIS 2016 at 480p')
    parser.add_argument('splits', nargs='+', help='WINDOW/FADE such as 16/4, chunks or short')
    parser.add_argument('--model', default='basicvsr-learned', help='default: %(default)s')
    args = parser.parse_args()
    print(f'kind,clip,split,{HEADER}')
    for kind, name in ((kind, name) for kind, names in CLIPS.items() for name in names):
        crop = np.s_[48:192, 140:284, ::-1] if kind == 'tripod' else np.s_[40:200, 85:341, ::-1]
        images = (cv2.imread(str(file)) for file in sorted((args.davis / name).glob('*.jpg'))[:44])
        gt, lq = make_pair([cv2.resize(each, (427, 240), interpolation=cv2.INTER_AREA)[crop] for each in images], kind)
        for split in (each for each in args.splits if (each, kind) != ('short', 'moving')):
            print(f'{kind},{name},{split},{score(restore(args.model, lq, split), gt)}', flush=True)
