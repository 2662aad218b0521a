"""Prepares the sets of a task, and restores them with a checkpoint.

A set has the folder gt with PNG frames, and the folder input with the generator's inputs in the cache format of
options/published/basicvsr_cache.py. These are features if the task trains only the last layers, and otherwise RGB.
"""

import random
from collections.abc import Iterator
from pathlib import Path

import numpy as np
import torch
from basicsr.utils.registry import ARCH_REGISTRY
from derived_folders import ORIGIN, is_cached
from generators import FEATURES, FRAMES
from sheets import to_images, to_tensor
from tasks import DATA, ClipSet, Task
from torch import Tensor, nn

from dlvr_plugin.core.filesystem.files import atomic_folder
from dlvr_plugin.core.filesystem.regular_files import hash_file
from dlvr_plugin.core.progress_bar import progress_bar
from dlvr_plugin.data.clips.images import decode_image
from dlvr_plugin.data.preparation.build import write_clip
from dlvr_plugin.data.realistic.degradation import RealisticDegradation
from dlvr_plugin.ops.resize import bicubic_downsample, round_to_eight_bits
from dlvr_plugin.tools.engine.model_files import load_model
from dlvr_plugin.tools.engine.winograd import with_winograd
from dlvr_plugin.tools.scoring.parts import digest_of
from dlvr_plugin.weights.checkpoint import read_weights

_MARGIN = 16  # pixels around a random crop, which camera shake blurs into it


def load_generator(task: Task, weights: Path, device: str) -> nn.Module:
    """Load a task's generator, with the EMA weights if the checkpoint has them."""
    if weights == task.gan and task.adaptation:  # a GAN for this degradation has its own architecture
        return load_model(weights).generator.net.to(device)
    net = ARCH_REGISTRY.get(task.network)()
    net.load_state_dict(read_weights(weights, 'params' if weights in (task.weights, task.gan) else 'params_ema'))
    return net.eval().to(device)


def hash_images(folder: Path) -> str:
    """Return a digest of the PNG files under a folder."""
    return digest_of([hash_file(file) for file in sorted(folder.rglob('[!.]*.png'))])


def _read(path: Path) -> Tensor:
    files = sorted(path.glob('[!.]*.png')) if path.is_dir() else [path]
    return to_tensor(np.stack([decode_image(file.read_bytes(), str(file)) for file in files]))


def _crop(clip: Tensor, size: tuple[int, int] | None, rng: random.Random | None = None) -> Tensor:
    for dim, side in zip((2, 3), size or (), strict=False):
        spare = clip.shape[dim] - side
        clip = clip.narrow(dim, rng.randint(0, spare) if rng else spare // 2, side)
    return clip


def pairs_of(task: Task, clips: ClipSet) -> Iterator[tuple[str, Tensor, Tensor]]:
    """Yield the name, the ground truth (T, 3, H, W) and the degraded frames of each clip. They are deterministic."""
    rng = random.Random(0)
    realistic = task.preset and RealisticDegradation.from_options({'preset': task.preset}, scale=task.scale)

    def degrade(clip: Tensor) -> Tensor:
        low = realistic.draw(rng, num_frames=len(clip))(clip) if realistic else bicubic_downsample(clip, task.scale)
        return round_to_eight_bits(low)

    for path in progress_bar(sorted(clips.source.glob('[!.]*'))[:: clips.step], desc=f'Preparing {clips.source.name}'):
        whole = _read(path)
        if clips.size and clips.random_crops:
            for index in range(clips.random_crops):
                padded = _crop(whole, (clips.size[0] + 2 * _MARGIN, clips.size[1] + 2 * _MARGIN), rng)
                yield f'{path.stem}_{index}', _crop(padded, clips.size), _crop(degrade(padded), clips.size)
        else:
            truth, real = _crop(whole, clips.size), clips.inputs and clips.inputs / path.name.replace('_gt', '')
            yield path.stem, truth, _crop(_read(real), clips.size) if real else degrade(truth)


@torch.no_grad()
def prepare_set(task: Task, name: str, clips: ClipSet, device: str) -> Path:
    """Write a set unless it exists, and return its folder."""
    settings = clips.size, clips.step, clips.random_crops, task.scale, task.preset
    images = [hash_images(each) for each in (clips.source, clips.inputs) if each]
    folder, origin = DATA / task.name / name, digest_of([settings, images, task.cached and hash_file(task.weights)])
    if not is_cached(folder, origin):
        encode = load_generator(task, task.weights, device).propagate if task.cached else nn.Identity()
        with atomic_folder(folder) as partial:
            for clip, truth, low in pairs_of(task, clips):
                write_clip(partial / 'gt' / clip, to_images(truth))
                (cache := partial / 'input' / clip).mkdir(parents=True)
                np.save(cache / FEATURES, encode(low.to(device)).permute(0, 2, 3, 1).half().contiguous().cpu().numpy())
                np.save(cache / FRAMES, to_images(truth)[..., ::-1])
            (partial / ORIGIN).write_bytes(origin.encode())
    return folder


@torch.no_grad()
def restore_set(task: Task, weights: Path, folder: Path, out: Path, device: str) -> Path:
    """Restore a prepared set, and return the folder of the clips. Its name is a digest of its inputs."""
    target = out / digest_of([hash_file(weights), hash_file(folder / ORIGIN)])[:12]
    if not target.exists():
        net = load_generator(task, weights, device)
        net = with_winograd(net) if device == 'cpu' else net
        with atomic_folder(target) as partial:
            for file in progress_bar(sorted(folder.glob(f'input/*/{FEATURES}')), desc=f'Restoring {folder.name}'):
                inputs = torch.from_numpy(np.load(file)).permute(0, 3, 1, 2).split(1)
                write_clip(partial / file.parent.name, (to_images(net(x.to(device).float()))[0] for x in inputs))
    return target
