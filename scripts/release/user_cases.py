"""The cases with users' code: the scripts in user_code and a small fork, each also with a plugin loss of weight 0."""

import shutil
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from corpus import Case, Commands
from fork import write_fork

from tests.conftest import make_clip
from tests.helpers import make_lq, write_options

PREFIX, WITH_LOSS = 'users/', '/loss'
LAST_ITER = 4


class _Program(NamedTuple):
    module: str
    network: dict[str, Any]
    dataset: str = 'PairedImageDataset'
    model: str = 'SRModel'
    sections: tuple[str, ...] = ('train', 'val')
    has_own_loop: bool = False


_SMALL_NET = {'type': 'MSRResNet', 'num_feat': 8, 'num_block': 1}
_STATEFUL = ({'type': 'StreamingNet'}, 'FadingDataset')
_TWO_SETS = ('train_1', 'train_2', 'val')
_PROGRAMS = {
    'own_loop': _Program('own_loop', _SMALL_NET, model='ScoringModel', sections=_TWO_SETS, has_own_loop=True),
    'own_test': _Program('score_stateful', *_STATEFUL, sections=('test',), has_own_loop=True),
    'stateful': _Program('train_stateful', *_STATEFUL),
    'compiled': _Program('train_compiled', {'type': 'CompiledNet'}),
    'fork_classes': _Program('basicsr.train', _SMALL_NET),
    'fork_script': _Program('basicsr.train', _SMALL_NET, has_own_loop=True),
}


def list_user_cases() -> Iterator[tuple[str, Case]]:
    """Yield the name of each case, and its function."""
    for name, program in _PROGRAMS.items():
        yield PREFIX + name, partial(_write_case, program, False)
        if 'test' not in program.sections:
            yield PREFIX + name + WITH_LOSS, partial(_write_case, program, True)


def _write_case(program: _Program, has_loss: bool, folder: Path, tree: Path) -> Commands:
    if program.module.startswith('basicsr.'):
        write_fork(folder, edits_script=program.has_own_loop)
    else:
        shutil.copytree(Path(__file__).with_name('user_code'), folder, dirs_exist_ok=True)
    opt = {'name': 'run', 'model_type': program.model, 'scale': 4, 'num_gpu': 0, 'manual_seed': 0, 'path': {}}
    opt['network_g'] = program.network
    opt['datasets'] = {key: _write_dataset(program, key, folder) for key in program.sections}
    psnr = {'type': 'calculate_psnr', 'crop_border': 0}
    opt['val'] = {'val_freq': 2, 'save_img': True, 'suffix': None, 'metrics': {'psnr': psnr}}
    if 'test' not in program.sections:
        # BasicSR's loop gets fused Adam together with the loss, which rounds differently.
        adam = {'type': 'Adam', 'lr': 0.001} | ({} if program.has_own_loop else {'fused': False})
        opt['train'] = {'total_iter': LAST_ITER, 'optim_g': adam, 'pixel_opt': {'type': 'L1Loss'}}
        opt['train']['scheduler'] = {'type': 'MultiStepLR', 'milestones': [2]}
        opt['logger'] = {'print_freq': 1, 'save_checkpoint_freq': LAST_ITER - 1, 'use_tb_logger': False}
    if has_loss:
        opt['train']['perceptual_opt'] = {'type': 'LearnedPerceptualLoss', 'loss_weight': 0}
    return [[program.module, '-opt', write_options(opt, folder / 'run.yml').name]]


def _write_dataset(program: _Program, key: str, folder: Path) -> dict[str, Any]:
    """Write the images of a section of ``datasets``, and return its options.

    BasicSR's loop gets another data order together with the loss. It trains on one whole image, so that the weights
    remain comparable. Other loops must keep their order, and get random crops.
    """
    is_train = key.startswith('train')
    is_constant = is_train and not program.has_own_loop
    size = (64, 64) if is_constant else (72, 80)
    make_clip(folder / key / 'gt/0', 1 if is_constant else 2, size, seed=program.sections.index(key))
    make_lq(folder / key / 'gt', folder / key / 'lq')
    section = {'name': key, 'type': program.dataset, 'dataroot_gt': f'{key}/gt/0', 'dataroot_lq': f'{key}/lq/0'}
    section['io_backend'] = {'type': 'disk'}
    if is_train:
        section |= {'gt_size': 64, 'use_hflip': not is_constant, 'use_rot': not is_constant}
        section |= {'batch_size_per_gpu': 1, 'num_worker_per_gpu': 0}
    return section
