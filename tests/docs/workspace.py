"""Builds a small workspace with the files that the documented commands refer to."""

import shutil
from pathlib import Path

import cv2
import torch
from torch.utils.tensorboard import SummaryWriter

from dlvr_plugin.archs import LossNetT
from tests.conftest import make_clip
from tests.helpers import REPOSITORY, make_lq, write_video

CLIPS = {'garden': 12, 'holiday': 12}
SIZE = (96, 128)


def make_workspace(root: Path) -> None:
    """Create clips, videos, the results of three methods, checkpoints and a training log in ``root``."""
    for name in ('options', 'scripts'):
        shutil.copytree(REPOSITORY / name, root / name, ignore=shutil.ignore_patterns('__pycache__'))
    for index, (clip, length) in enumerate(CLIPS.items()):
        make_clip(root / 'my_clips' / clip, length, SIZE, seed=index)
    frames = [cv2.imread(str(path)) for path in sorted((root / 'my_clips/garden').iterdir())]
    make_clip(root / 'photos', 3, SIZE)
    (root / 'my_videos').mkdir()
    write_video(root / 'my_videos/walk.avi', [*frames, *frames[::-1]])
    for method, sigma in (('bicubic', 2), ('pretrained', 1.2), ('ours', 0.8)):
        for path in sorted((root / 'my_clips').glob('*/*.png')):
            target = root / 'results' / method / path.parent.name / path.name
            target.parent.mkdir(parents=True, exist_ok=True)
            cv2.imwrite(str(target), cv2.GaussianBlur(cv2.imread(str(path)), (0, 0), sigma))
    models = root / 'experiments/my_t/models'
    models.mkdir(parents=True)
    torch.save({'params': LossNetT().state_dict()}, models / 'net_t_latest.pth')
    make_lq(root / 'my_clips', root / 'my_clips_lq')
    with SummaryWriter(str(root / 'tb_logger/my_clips')) as log:
        for iteration in range(1, 6):
            log.add_scalar('losses/l_g_pix', 1 / iteration, iteration)
