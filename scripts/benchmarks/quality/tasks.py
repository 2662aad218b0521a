"""The four tasks of the benchmark: their generators, training options, and validation and test sets.

The LPIPS settings come from run.py --tune-lpips, which trains for 150 iterations per setting. On the validation set, it
compares the three networks, and then three weights for the best network. The task images uses the result for video, and
compressed uses the result for deblurring.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

PHOTOS, DATA = Path('datasets/clean_photos'), Path('datasets/benchmark')
SOURCES, MODELS = DATA / 'sources', Path('experiments/pretrained_models')
VALIDATION = 'Validation'
START, GAN, L1, FROZEN, OURS, TRUTH = 'Starting model', 'Published GAN', 'L1', 'Frozen features', 'Ours', 'Ground truth'
LPIPS = {'alex': 'L1 + LPIPS-Alex', 'squeeze': 'L1 + LPIPS-Squeeze', 'vgg': 'L1 + LPIPS-VGG'}
PREVIOUS, BLENDED = 'Backbone recipe', ', blended'
PAPER, PAPER_TERMS, LPIPS_TERMS = 'Paper method', 'Paper method + terms', 'L1 + LPIPS-Alex + terms'
RIVALS = (L1, *LPIPS.values(), LPIPS_TERMS, PAPER, PAPER_TERMS, FROZEN, PREVIOUS)
ROWS = (START, GAN, *RIVALS, OURS, TRUTH)


@dataclass(frozen=True)
class ClipSet:
    """Ground-truth clips or images. The task's degradation gives their input, unless the set has real inputs."""

    source: Path
    size: tuple[int, int] | None = None  # height and width of a central crop
    step: int = 1  # use every n-th clip or image
    inputs: Path | None = None
    random_crops: int = 0  # per image, instead of the central one
    rated: tuple[int, int] | None = None  # rows and columns of the crops per clip, for contact sheets and blind pairs


@dataclass(frozen=True, kw_only=True)
class Task:
    """A published generator, and the data to fine-tune and to evaluate it."""

    name: str
    network: str
    weights: Path
    sets: Mapping[str, ClipSet]
    scale: int = 4
    iterations: int = 1000
    preset: str | None = None  # of the realistic degradation; None is bicubic downsampling
    cached: ClipSet | None = None  # train the last layers on the cached features of this set, instead of on PHOTOS
    adaptation: int = 0  # iterations with L1 that adapt the published weights to the degradation, before all runs
    options: Mapping[str, Any] = field(default_factory=dict)  # changes to options/published/train_PCARN_clean.yml
    excess_weight: float = 0  # the best setting of the backbone recipe
    lpips: Mapping[str, float]  # the loss weight for each network that gets a row, from run.py --tune-lpips
    gan: Path | None = None
    paper: str | None = None  # option file of the paper's method, which also adds the rows with AntialiasingLoss


_HELD_OUT = ClipSet(PHOTOS / 'val', (192, 192), step=2, rated=(1, 1))
_KODAK = ClipSet(SOURCES / 'Kodak', (256, 256), rated=(1, 1))
_REDS = ClipSet(SOURCES / 'REDS', (384, 640))
_TASKS = (
    Task(
        name='images',
        lpips={'alex': 0.3},  # as for video
        network='PCARN',
        weights=MODELS / 'pcarn_m_l1_x4.pth',
        gan=MODELS / 'pcarn_m_gan_x4.pth',
        sets={VALIDATION: _HELD_OUT, 'Kodak': _KODAK, 'Urban100': ClipSet(PHOTOS / 'Urban100', (256, 256), step=7)},
    ),
    Task(
        name='video',
        lpips={'alex': 0.3, 'vgg': 0.3},  # VGG has the best DISTS in the search
        network='CachedBasicVSRFrame',
        weights=MODELS / 'BasicVSR/BasicVSR_REDS4-543c8261.pth',
        cached=ClipSet(SOURCES / 'DAVIS_train'),
        options={'datasets.train.gt_size': 96},
        paper='options/published/train_BasicVSR_paper_short.yml',
        sets={
            VALIDATION: ClipSet(SOURCES / 'DAVIS_val', rated=(1, 2)),
            'Vid4': ClipSet(SOURCES / 'Vid4', rated=(2, 2)),
            'REDS': replace(_REDS, rated=(2, 2)),
        },
    ),
    Task(
        name='deblurring',
        lpips={'alex': 0.1},
        network='CachedDMPHN',
        weights=MODELS / 'dmphn_1_2_4.safetensors',
        scale=1,
        iterations=500,
        preset='camera_shake',
        # The samples are cropped before caching, because the decoder depends on the encoder's padding at the border.
        cached=ClipSet(PHOTOS / 'train', (96, 96), random_crops=3),
        options={'datasets.train.gt_size': 96, 'datasets.train.batch_size_per_gpu': 2, 'train.optim_g.lr': 1e-4},
        excess_weight=20,
        sets={
            VALIDATION: _HELD_OUT,
            'Kodak': replace(_KODAK, step=2),
            'GoPro': ClipSet(SOURCES / 'GoPro', (320, 512), inputs=SOURCES / 'GoPro_blurred', rated=(1, 2)),
        },
    ),
    Task(
        name='compressed',
        lpips={'alex': 0.1},  # as for deblurring
        network='PCARN',
        weights=MODELS / 'pcarn_m_l1_x4.pth',
        gan=MODELS / 'realesr-general-wdn-x4v3.pth',
        preset='web',
        adaptation=1000,
        options={'datasets.train.degradation': {'type': 'realistic', 'preset': 'web'}},
        excess_weight=20,
        sets={VALIDATION: _HELD_OUT, 'Kodak': replace(_KODAK, step=2), 'REDS': replace(_REDS, rated=(2, 3))},
    ),
)
TASKS = {task.name: task for task in _TASKS}
