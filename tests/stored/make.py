"""Create the backward compatibility archive for ``test_stored.py``, with one small example of each on-disk format.

Run this script in a checkout of the release to archive:

    PYTHONPATH=. python tests/stored/make.py VERSION

Only run it for a new release. The archives of earlier releases must never change.
"""

import os
import shutil
import signal
import sys
import tarfile
from importlib import import_module
from pathlib import Path
from typing import Any

import cv2
import numpy as np
import torch
import yaml

import dlvr_plugin
from dlvr_plugin import train
from dlvr_plugin.cli.main import main

HERE = Path(__file__).resolve().parent
PLACE = Path('/tmp/stored')  # working folder; the tests replace this path with their own temporary folder
TIME = 1_700_000_000  # fixed mtime, because partially built datasets identify their source files by size and mtime

TRAINING = """\
name: run
model_type: DiscriminativeSpaceModel
host_model: SRModel
scale: 2
num_gpu: 0
manual_seed: 3
datasets:
  train:
    name: clips
    type: ClipDataset
    dataroot_gt: gt
    dataroot_lq: lq
    io_backend: {type: disk}
    num_frame: 3
    gt_size: 32
    interval_list: [1]
    random_reverse: true
    use_hflip: true
    use_rot: true
    num_worker_per_gpu: 0
    batch_size_per_gpu: 1
    dataset_enlarge_ratio: 4
network_g: {type: EDSR, num_in_ch: 3, num_out_ch: 3, num_feat: 2, num_block: 1, upscale: 2}
network_t: {type: LossNetT, num_feat: [1, 1, 1, 1], num_feat_classifier: 1}
path: {pretrain_network_g: zeros.pth, strict_load_g: true, resume_state: ~}
train:
  optim_g: {type: Adam, lr: 0.001, betas: [0.9, 0.99]}
  optim_t: {type: Adam, lr: 0.001, betas: [0.9, 0.99]}
  scheduler: {type: MultiStepLR, milestones: [9], gamma: 0.5}
  total_iter: 2
  init_t_iters: 1
  warmup_iter: -1
  pixel_opt: {type: HuberLoss, loss_weight: 1.0}
logger: {print_freq: 1, save_checkpoint_freq: 2, use_tb_logger: false}
"""
TEST = """\
name: tested
model_type: SRModel
scale: 2
num_gpu: 0
datasets:
  test: {name: kept, type: ClipTestDataset, dataroot_gt: gt, dataroot_lq: lq, num_frame: 1}
network_g: {type: EDSR, num_in_ch: 3, num_out_ch: 3, num_feat: 2, num_block: 1, upscale: 2}
path: {pretrain_network_g: experiments/run/models/net_g_2.pth}
val: {save_img: true, suffix: ~, metrics: {psnr: {type: calculate_psnr_fast, crop_border: 4}}}
"""
SWEEP = """\
name: sweep
base: run.yml
seeds: [0]
cases: {Ours: {}}
measure: {test: test.yml, metrics: [psnr], protocol: {crop_border: 4, skip_frames: 0}}
"""


def run(*words: str, killed_in: str = '', times: int = 1) -> None:
    """Run a command in a child process. If ``killed_in`` names a method, kill the child after ``times`` calls to it."""
    pid = os.fork()
    if pid == 0:
        if killed_in:
            module, owner, name = killed_in.rsplit('.', 2)
            _kill_in(getattr(import_module(f'dlvr_plugin.{module}'), owner), name, times)
        os._exit(train.main(words[1:]) if words[0] == 'train' else main(words))
    status = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    if status != (-signal.SIGKILL if killed_in else 0):
        sys.exit(f'{" ".join(words)}: {status}')


def _kill_in(owner: Any, name: str, times: int) -> None:
    method, calls = getattr(owner, name), []

    def replaced(*args: Any, **keywords: Any) -> Any:
        result = method(*args, **keywords)
        calls.append(name)
        if len(calls) == times:
            os.kill(os.getpid(), signal.SIGKILL)
        return result

    setattr(owner, name, replaced)


def write_clips(folder: Path, size: int) -> None:
    """Write a four-frame clip whose color values increase by one per frame."""
    (folder / 'a').mkdir(parents=True)
    for index in range(4):
        rows, columns = np.mgrid[: 2 * size, : 3 * size] * 8 // size * 8
        image = np.stack([rows + index, columns + index, rows + columns], 2).astype(np.uint8)
        path = folder / f'a/{index:08d}.png'
        cv2.imwrite(str(path), image)
        os.utime(path, (TIME, TIME))


def make_all(is_first: bool) -> None:
    """Create all artifacts in the current folder. Pass ``is_first`` for 0.1.0, which had fewer formats."""
    stores = 'data.store_writer' if is_first else 'data.clips.store_writer'
    import_module(f'dlvr_plugin.{stores}')._COMMIT_BYTES = 1  # commit after every frame
    for target in ('half.lmdb', 'half'):
        run('data', 'prepare', 'gt', target, '--jobs', '1', killed_in=f'{stores}.StoreWriter.put', times=2)
    run('data', 'prepare', 'gt', 'whole.lmdb', '--jobs', '1')
    run('train', '-opt', 'run.yml')
    results = ('--results', 'ours=gt', 'other=other', '--crop-border', '4', '--skip-frames', '0', '--jobs', '1')
    run('evaluate', '--gt', 'gt', *results, '--metrics', 'ssim', 'tof', '--out', 'evaluation')
    if is_first:
        return
    model = 'experiments/run/models/net_g_2.pth'
    run('restore', 'lq/a', '--model', model, '-o', 'restored', '--segment', '2',
        killed_in='tools.restoration.journal.RestoreJournal.mark_done')  # fmt: skip
    run('sweep', 'run', 'sweep.yml')
    run('survey', 'make', 'evaluation', '--pairs', 'ours:other', '--frames', '1', '--participants', '2', '--practice',
        '0', '--out', 'study')  # fmt: skip
    answer_all(Path('study'), 0)


def answer_all(folder: Path, number: int) -> None:
    """Submit answers to all questions for one participant of a user study."""
    from dlvr_plugin.tools.survey.answers import AnswerStore, read_answer
    from tests.tools.survey.helpers import body_of

    store = AnswerStore(folder)
    participant = store.study.participants[number]
    store.consent(participant.token, 'en')
    for turn in range(len(participant.turns)):
        answer = body_of(store.study, participant.token, turn)
        assert store.add(participant.token, read_answer(answer, store.study, participant)) == 'stored'
    store.close()


def pack(target: Path) -> None:
    """Write the archive, excluding logs and files that can be regenerated."""
    excluded = ('.log', '.lock', 'results', '-shm', '-wal')

    def plain(entry: tarfile.TarInfo) -> tarfile.TarInfo | None:
        entry.uid = entry.gid = 0
        entry.uname = entry.gname = ''
        entry.mtime = int(entry.mtime)
        return None if entry.name.endswith(excluded) else entry

    with tarfile.open(target, 'w:xz', preset=9) as archive:
        for path in sorted(Path().iterdir()):
            archive.add(path, filter=plain)


if __name__ == '__main__':
    assert sys.argv[1] == dlvr_plugin.__version__, f'{dlvr_plugin.__file__} is {dlvr_plugin.__version__}'
    PLACE.mkdir()
    os.chdir(PLACE)
    os.environ['DLVR_ROOT'] = str(PLACE)
    for folder, size in (('gt', 32), ('lq', 16)):
        write_clips(PLACE / folder, size)
    shutil.copytree('gt', 'other')
    for path in Path('other/a').iterdir():
        cv2.imwrite(str(path), 250 - cv2.imread(str(path)) // 2)
    for name, text in (('run', TRAINING), ('test', TEST), ('sweep', SWEEP)):
        Path(f'{name}.yml').write_text(text)
    from basicsr.archs import build_network  # must be imported after the plugin

    net = build_network(yaml.safe_load(TEST)['network_g'])  # zero weights give flat frames, which compress well
    torch.save({'params': {name: 0 * value for name, value in net.state_dict().items()}}, 'zeros.pth')
    make_all(is_first=dlvr_plugin.__version__ == '0.1.0')
    pack(HERE / f'{dlvr_plugin.__version__}.tar.xz')
    os.chdir(HERE)
    shutil.rmtree(PLACE)
