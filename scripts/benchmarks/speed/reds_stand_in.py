"""Writes synthetic clips with the layout and the frame size of REDS, and random weights for the official models."""

import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from functools import cache, partial
from pathlib import Path

import cv2
import numpy as np
import torch
import yaml

CLIPS = ('001', '002')
OPTIONS = Path(__file__).resolve().parents[3] / 'options'


def read_options(name: str) -> dict:
    """Return an included option file."""
    return yaml.safe_load(next(OPTIONS.glob(f't*/*/{name}.yml')).read_bytes())


@cache
def _scene(clip: str) -> np.ndarray:
    """Return noise with detail at all scales, whose PNG files have about the size of photographs'."""
    rng = np.random.default_rng(int(clip))
    layers = (rng.standard_normal((900 // step, 1600 // step, 3), np.float32) * step**0.6 for step in (2, 8, 32, 128))
    return (128 + 2 * sum(cv2.resize(each, (1600, 900), interpolation=cv2.INTER_CUBIC) for each in layers)).clip(0, 255)


def _write_pair(folders: tuple[Path, Path], size: tuple[int, int], clip: str, index: int) -> None:
    gt = _scene(clip)[index : index + size[0], 3 * index : 3 * index + size[1]].astype(np.uint8)
    for folder, image in zip(folders, (gt, cv2.resize(gt, None, None, 0.25, 0.25, cv2.INTER_AREA)), strict=True):
        (folder / clip).mkdir(parents=True, exist_ok=True)
        cv2.imwrite(str(folder / clip / f'{index:08d}.png'), image)


def write_clips(gt: Path, lq: Path, size: tuple[int, int], clips: tuple[str, ...] = CLIPS, length: int = 100) -> None:
    """Write pans over the scenes as folders of PNG files, and their inputs at a quarter of the size."""
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        for clip in clips:
            _scene(clip)
            list(pool.map(partial(_write_pair, (gt, lq), size, clip), range(length)))


def write_datasets(root: Path, size: tuple[int, int] = (720, 1280)) -> None:
    """Write the training set as docs/train.md prepares it."""
    reds = root / 'datasets/REDS'
    folders = {'train_sharp': reds / 'train_sharp', 'train_sharp_bicubic_X4': reds / 'train_sharp_bicubic/X4'}
    write_clips(*folders.values(), size)
    command = [sys.executable, '-m', 'dlvr_plugin.cli', 'data', 'prepare']
    jobs = [subprocess.Popen([*command, folder, reds / f'{name}.lmdb']) for name, folder in folders.items()]
    if any([each.wait() for each in jobs]):
        sys.exit(f'Cannot prepare the datasets in {reds}.')


def write_weights(network_g: dict, file: Path) -> None:
    """Write random weights, with which the deformable offsets are about a pixel, and the output is near the input."""
    from basicsr.archs import build_network

    torch.manual_seed(0)
    net = build_network(network_g)
    with torch.no_grad():
        for name, parameter in net.named_parameters():
            if 'conv_offset' in name:
                parameter.normal_(0, 0.02 if parameter.dim() > 1 else 1)
            elif name.startswith('conv_last'):
                parameter *= 0.1 * (parameter.dim() > 1)
    file.parent.mkdir(parents=True, exist_ok=True)
    torch.save({'params': net.state_dict()}, file)
