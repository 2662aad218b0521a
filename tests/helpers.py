"""Test helpers: small datasets, and the demo's option files reduced to a few iterations on tiny clips."""

import builtins
import io
import os
import shlex
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import cv2
import numpy as np
import pytest
import torch
import torchvision
import yaml
from basicsr.data import build_dataset
from basicsr.utils.options import ordered_yaml
from torch.utils.data import DataLoader

from dlvr_plugin.core.choices import Codec, DegradationType
from dlvr_plugin.core.random_state import seeded_on_cpu
from dlvr_plugin.data.degradations import Degradation
from dlvr_plugin.data.preparation.build import prepare_store
from dlvr_plugin.data.preparation.items import Processing
from tests.conftest import make_clip

REPOSITORY = Path(__file__).resolve().parents[1]
TEST_DATA = Path(os.environ.get('DLVR_TEST_DATA', '')).resolve()
VID4 = TEST_DATA / 'data/vid4/GT'
OPTION_FILES = sorted(
    path for kind in ('demo', 'train', 'test') for path in (REPOSITORY / 'options' / kind).rglob('*.yml')
)


def needs_data(*paths: Path) -> pytest.MarkDecorator:
    """Return a mark that skips a test unless all ``paths`` exist in the folder that ``DLVR_TEST_DATA`` names."""
    missing = [path for path in paths if not (os.environ.get('DLVR_TEST_DATA') and path.exists())]
    names = ', '.join(path.relative_to(TEST_DATA).as_posix() for path in missing)
    return pytest.mark.skipif(bool(missing), reason=f'requires {names} in the folder that DLVR_TEST_DATA names')


def save_backbone(path: Path, name: str = 'alexnet') -> Path:
    """Save seeded weights for the convolutions of a torchvision model, without initializing its large classifier."""
    with torch.device('meta'):
        features = torchvision.models.get_model(name).features
    with seeded_on_cpu(0):
        for each in features.to_empty(device='cpu').parameters():
            torch.nn.init.kaiming_uniform_(each) if each.ndim > 1 else torch.nn.init.normal_(each, std=0.01)
    torch.save(features.state_dict(prefix='features.'), path)
    return path


def read_options(path: Path) -> dict[str, Any]:
    """Read an option file with BasicSR's YAML loader."""
    with path.open(encoding='utf-8') as file:
        return yaml.load(file, Loader=ordered_yaml()[0])


def write_options(opt: dict[str, Any], path: Path) -> Path:
    """Write an option file."""
    with path.open('w') as file:
        yaml.dump(opt, file, Dumper=ordered_yaml()[1])
    return path


def tiny_options(clip_root: Path, *, name: str = 'tiny', init_t_iters: int = 1, total_iter: int = 2) -> dict[str, Any]:
    """Return the demo's discriminative-space options, scaled down for the clips of the ``clip_root`` fixture.

    The demo's tuning for short runs is removed, because tests run even fewer iterations, on crops that are too small
    for ``random_shift``. T has an eighth of its channels, because at full size it dominates run time and file size.
    """
    opt = read_options(REPOSITORY / 'options/demo/2_discriminative_space.yml')
    opt.update(name=name, num_gpu=0)
    opt['datasets']['train'].update(
        dataroot_gt=str(clip_root / 'GT'),
        dataroot_lq=str(clip_root / 'X4'),
        io_backend={'type': 'disk'},
        exclude_clips=[],
        num_frame=3,
        gt_size=32,
        batch_size_per_gpu=2,
        num_worker_per_gpu=0,
        dataset_enlarge_ratio=1,
    )
    opt['network_g'].update(num_feat=8, num_frame=3, deformable_groups=2, num_extract_block=1, num_reconstruct_block=1)
    opt['network_t'].update(num_feat=[8, 16, 32, 64], num_feat_classifier=16)
    opt['path']['pretrain_network_g'] = None
    as_in_the_paper(opt['train'])
    opt['train'].update(init_t_iters=init_t_iters, total_iter=total_iter)
    opt['logger'].update(print_freq=1, use_tb_logger=False)
    return opt


def as_in_the_paper(train: dict[str, Any]) -> None:
    """Remove the demo's tuning for short runs from a ``train`` section."""
    del train['ema_decay'], train['scheduler_t'], train['discriminative_opt']['random_shift'], train['perceptual_opt']
    train['scheduler'] = {'type': 'MultiStepLR', 'milestones': [1000000], 'gamma': 0.5}
    train['pixel_opt'].update(loss_weight=1.0)
    train['optim_g']['lr'] = train['optim_t']['lr'] = 1e-4


def as_host_model(opt: dict[str, Any]) -> dict[str, Any]:
    """Convert discriminative-space options in place to options for the plain host model, and return them."""
    opt['model_type'] = opt.pop('host_model')
    opt.pop('network_t', None)
    for name in [name for name in opt['path'] if name.endswith('_t')]:
        del opt['path'][name]
    for name in ('optim_t', 'scheduler_t', 'init_t_iters', 'discriminative_opt', 'adversarial_opt', 'grad_clip_t'):
        opt['train'].pop(name, None)
    return opt


def as_adversarial(opt: dict[str, Any], **adversarial_opt: Any) -> dict[str, Any]:
    """Convert discriminative-space options in place to adversarial training options, and return them."""
    opt['model_type'] = 'AdversarialModel'
    opt['train'].pop('discriminative_opt', None)
    opt['train']['adversarial_opt'] = adversarial_opt
    return opt


@contextmanager
def as_nobody() -> Iterator[None]:
    """Temporarily drop root privileges, if the tests run as root."""
    if os.getuid() != 0:
        yield
        return
    os.seteuid(65534)
    try:
        yield
    finally:
        os.seteuid(0)


def make_lq(gt_root: Path, lq_root: Path, degradation: DegradationType = 'BI') -> None:
    """Write 4x downscaled low-quality frames to clip folders."""
    made = Degradation(type=degradation, scale=4)
    prepare_store(gt_root, lq_root, processing=Processing(codec='png', degradation=made))


def make_lmdb(root: Path, target: Path, codec: Codec = 'raw') -> None:
    """Convert clip folders to an LMDB."""
    prepare_store(root, target, processing=Processing(codec=codec))


def video_test_set(clip_root: Path, num_frame: int) -> dict[str, Any]:
    """Return the options of a validation or test set for the clips of the ``clip_root`` fixture."""
    return {
        'name': 'Vid4',
        'type': 'VideoTestDataset',
        'dataroot_gt': str(clip_root / 'GT'),
        'dataroot_lq': str(clip_root / 'X4'),
        'io_backend': {'type': 'disk'},
        'cache_data': False,
        'num_frame': num_frame,
        'padding': 'reflection_circle',
    }


def make_test_set(
    root: Path,
    name: str = 'Vid4',
    dataset_type: str = 'VideoTestDataset',
    clips: Sequence[tuple[str, int]] = (('000', 5), ('001', 6)),
) -> DataLoader:
    """Write 32x48 clips for 2x upscaling, and return a test loader. ``clips`` lists the names and frame counts."""
    for index, (clip, length) in enumerate(clips):
        make_clip(root / 'GT' / clip, length, (32, 48), seed=index)
        make_clip(root / 'LQ' / clip, length, (16, 24), seed=index + 5)
    opt = {
        'name': name,
        'type': dataset_type,
        'phase': 'val',
        'dataroot_gt': str(root / 'GT'),
        'dataroot_lq': str(root / 'LQ'),
        'io_backend': {'type': 'disk'},
        'cache_data': dataset_type == 'VideoRecurrentTestDataset',
        'num_frame': 3,
        'padding': 'replicate',
    }
    return DataLoader(build_dataset(opt))


def write_video(path: Path, frames: Iterable[np.ndarray], *, rate: float = 25, codec: str = 'MJPG') -> None:
    """Write uint8 BGR frames of shape (h, w, 3) to a video file."""
    frames = list(frames)
    video = cv2.VideoWriter(str(path), cv2.VideoWriter_fourcc(*codec), rate, frames[0].shape[1::-1])
    assert video.isOpened()
    for frame in frames:
        video.write(frame)
    video.release()


def legacy_bytes(content: Any) -> bytes:
    """Serialize a checkpoint in the format from before PyTorch 1.6."""
    file = io.BytesIO()
    torch.save(content, file, _use_new_zipfile_serialization=False)
    return file.getvalue()


class Payload:
    """A pickle payload that creates a file when it is loaded unsafely."""

    def __init__(self, path: Path) -> None:
        self.path = path

    def __reduce__(self) -> tuple[Any, ...]:
        return builtins.open, (str(self.path), 'w')


def split_command(command):
    """Split a command that the plugin printed. The backslashes in Windows paths are not escape characters."""
    return shlex.split(command.replace('\\', '\\\\') if os.name == 'nt' else command)
