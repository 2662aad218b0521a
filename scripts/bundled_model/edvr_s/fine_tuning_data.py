"""Stores windows of the pretraining as datasets, which BasicSR's script can read."""

from collections.abc import Iterator
from pathlib import Path

import numpy as np
from pixel_training import Run
from torch import Tensor
from training_windows import TrainingWindows, read_clips
from validation_windows import validation_windows

from dlvr_plugin.core.filesystem.files import atomic_folder
from dlvr_plugin.core.progress_bar import progress_bar
from dlvr_plugin.data.preparation.build import write_clip

_SEED = 100  # no stage has this seed


def _write_frames(folder: Path, frames: Tensor) -> None:
    write_clip(folder, frames.mul(255).round().byte().flip(1).permute(0, 2, 3, 1).numpy())


def _film(data: Path, run: Run, size: int, count: int) -> Iterator[tuple[str, dict[str, Tensor]]]:
    windows = TrainingWindows(data, run.task, size, run.typical_speed)
    for index in progress_bar(range(count), desc='Filming', unit='clip'):
        yield f'{index:04d}', windows.sample(np.random.default_rng([_SEED, index]))


def _write_sr_clips(data: Path, run: Run, count: int) -> list[str | Path]:
    if not (data / 'filmed').exists():
        with atomic_folder(data / 'filmed') as partial:
            for name, window in _film(data, run, 160, count):
                _write_frames(partial / name, window['gt'])
    if not (data / 'val_crops').exists():
        with atomic_folder(data / 'val_crops') as partial:
            for name, frames in read_clips(data / 'val').items():
                write_clip(partial / name, frames[:, 24:216, 84:340, ::-1])
    return [data / 'filmed', data / 'filmed.lmdb', '--degradation', 'BI']


def _write_deblur_clips(data: Path, run: Run, count: int) -> list[str | Path]:
    if not (data / 'deblur').exists():
        with atomic_folder(data / 'deblur') as partial:
            for name, window in _film(data, run, 96, count):
                for key in ('lq', 'gt'):
                    _write_frames(partial / 'train' / key / name, window[key])
            for name, (lq, center) in validation_windows(data, run.task).items():
                _write_frames(partial / 'val/lq' / name, lq)
                _write_frames(partial / 'val/gt' / name, center.expand_as(lq))  # skip_frames leaves only the center
    train = data / 'deblur/train'
    return [train / 'gt', train / 'gt.lmdb', '--lq-source', train / 'lq', '--lq-target', train / 'lq.lmdb']


def write_clips(data: Path, run: Run, count: int = 2000) -> list[str | Path]:
    """Write five-frame training and validation clips for a run's task, unless they exist.

    Returns:
        The arguments of ``dlvr data prepare`` that convert the training clips to LMDB datasets.
    """
    return (_write_sr_clips if run.task == 'sr' else _write_deblur_clips)(data, run, count)


def write_clean_clips(data: Path, run: Run, count: int = 2000) -> Path:
    """Write seven-frame clips without added noise, cuts or blur, unless they exist. Return their folder.

    A texture loss would copy those flaws. Seven frames allow EDVR to also restore the neighbors of the center frame.
    """
    if not (data / 'clean').exists():
        windows = TrainingWindows(data, 'sr', 160, run.typical_speed)
        with atomic_folder(data / 'clean') as partial:
            for index in progress_bar(range(count), desc='Filming', unit='clip'):
                frames = windows.sample_clean(np.random.default_rng([_SEED, index]), num_frame=7)
                write_clip(partial / f'{index:04d}', frames[..., ::-1])
    return data / 'clean'
