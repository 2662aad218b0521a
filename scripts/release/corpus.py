"""The cases that compare.py runs: the included option files, the tests' unusual models, and restoration jobs."""

import re
import shutil
import sys
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any

import cv2
import skimage.data
import torch
from basicsr.archs import build_network
from basicsr.archs.spynet_arch import SpyNet

CHECKOUT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(CHECKOUT))
from dlvr_plugin.core.random_state import seeded_on_cpu  # noqa: E402
from dlvr_plugin.core.user_modules import load_user_classes  # noqa: E402
from tests.conftest import make_clip  # noqa: E402
from tests.helpers import read_options, write_options  # noqa: E402
from tests.option_workspace import make_workspace, save_weights, small_samples  # noqa: E402
from tests.tools.restoration.videos import FIXED_SIZE_NETWORK, NETWORKS  # noqa: E402

Commands = list[list[str]]  # each starts with the module to run
Case = Callable[[Path, Path], Commands | None]
"""Writes the inputs into a folder, for the version in a source tree. It returns None if that version lacks the case."""

_SMALL = {'num_block': 1, 'num_extract_block': 1, 'num_reconstruct_block': 1, 'num_blocks': 1, 'num_feat': 16}
_SMALL_T = {'num_feat': [8, 8, 8, 8], 'num_feat_classifier': 8}
_LARGE_CROPS = {
    **{'name': 'large', 'type': 'ClipDataset', 'dataroot_gt': 'datasets/large', 'io_backend': {'type': 'disk'}},
    **{'degradation': 'BI', 'gt_size': 256, 'num_frame': 3},
}
_UNUSUAL = CHECKOUT / 'tests/basicsr_integration/unusual_classes.txt'
MEANT_TO_FAIL = ('models/OwnStep/', 'models/OwnStepWithClosure/')  # they diverge, and must be stopped
_ENTRY_POINTS = {'script': ['basicsr.train'], 'dlvr': ['dlvr_plugin.cli', 'train']}
_MODEL_OPTIONS = {
    'Unfreezes': {'how': 'adds early'},
    'LearnsLossWeights': {'terms': [2, 1]},
    'FeedsChannelsLast': {'channels_last': True},
}
_LAYERS = {'ReplacesLayers': ['batch', 'batch']}
_NOT_RESUMABLE = ('Converts',)  # it renames its layers after loading them
_BUNDLED = ('footage', 'edvr-s-pixel', 'ovd-s-pixel')
_FIXED_SIZES = {'--tile 0': (272, 272), '--tile 256 --tile-overlap 16': (256, 256)}


def write_data(root: Path) -> None:
    """Write the datasets that all cases share."""
    make_workspace(root)
    (clip := root / 'datasets/clip').mkdir()
    for index in range(8):  # two shots
        photo = skimage.data.astronaut() if index < 5 else skimage.data.coffee()
        cv2.imwrite(str(clip / f'{index}.png'), photo[::2, ::2][60:108, 60 + index : 204 + index])
    make_clip(root / 'datasets/large/000', 3, (256, 256))
    make_clip(root / 'datasets/cached/000', 3, (144, 144))
    cv2.imwrite(str(root / 'datasets/image.png'), skimage.data.astronaut()[:272, :272])


def list_cases(trees: list[Path]) -> Iterator[tuple[str, Case]]:
    """Yield the name of each case, and its function."""
    files = {file.relative_to(tree).as_posix() for tree in trees for file in tree.glob('options/**/*.yml')}
    for file in sorted(each for each in files if '/sweep/' not in each):
        yield file, partial(_option_file, file)
    for model in re.findall(r'@MODEL_REGISTRY.*\nclass (\w+)', _UNUSUAL.read_text('utf-8')):
        for name, words in _ENTRY_POINTS.items():
            if (model, name) != ('DropsNaN', 'dlvr'):  # that command stops at any NaN loss
                yield f'models/{model}/{name}', partial(_custom_model, model, words)
    for name, network in NETWORKS.items():
        yield f'restore/{name}', partial(_restoration, network, 'clip', '')
        yield f'restore/{name}/tiles', partial(_restoration, network, 'clip', '--tile 96 --tile-overlap 8')
    for name in _BUNDLED:
        yield f'restore/{name}', partial(_restoration, name, 'clip', '')
    for flags, (height, width) in _FIXED_SIZES.items():
        network = {'type': 'FixedNet', 'height': height, 'width': width}
        yield f'restore/FixedNet/{height}', partial(_restoration, network, 'image.png', flags)


def _write_weights(network: dict[str, Any], file: Path) -> str:
    with seeded_on_cpu(0):
        save_weights(str(file), build_network(network).state_dict())
    return file.name


def _option_file(name: str, folder: Path, tree: Path) -> Commands | None:
    """Run a file for a few iterations of a small network. Metrics that need a download are removed."""
    if not (tree / name).is_file():
        return None
    opt = read_options(tree / name)
    load_user_classes([str(CHECKOUT / each) for each in opt.get('imports', ())])
    network, paths, train = opt['network_g'], opt['path'], opt.get('train')
    opt.update(num_gpu=0, manual_seed=0)
    network.update({key: min(value, network[key]) for key, value in _SMALL.items() if type(network.get(key)) is int})
    if network.get('spynet_path'):
        network['spynet_path'] = str(folder / 'spynet.pth')
        with seeded_on_cpu(0):
            save_weights(network['spynet_path'], dict(SpyNet().named_parameters()))
    if opt.get('network_t', {}).get('type') == 'LossNetT':
        opt['network_t'].update(_SMALL_T)
    for letter in 'gtd':
        if paths.get(key := f'pretrain_network_{letter}'):
            paths[key] = _write_weights(opt[f'network_{letter}'], folder / f'{letter}.pth')
    if val := opt.get('val'):
        metrics = (val.get('metrics') or {}).items()
        val['metrics'] = {key: each for key, each in metrics if 'lpips' not in each['type']} or None
        val.update({'skip_frames': 0} if 'skip_frames' in val else {})
        val.update({'keep_best': None} if val.get('keep_best') == 'lpips' else {})
    if train:
        _shorten(small_samples(opt, name))
    if 'BasicVSR' in network['type']:
        _use_large_frames(opt)
    write_options(opt, folder / 'run.yml')
    return [[f'basicsr.{"train" if train else "test"}', '-opt', 'run.yml']]


def _shorten(opt: dict[str, Any]) -> None:
    train, loss = opt['train'], opt['train'].get('perceptual_opt') or {}
    train.update(total_iter=2, **({'init_t_iters': 1} if train.get('init_t_iters') else {}))
    train.update({'total_iter': 4, 'tsa_iter': 2} if train.get('tsa_iter') else {})  # the warm-up must end
    train.update({'ema_decay': 0.1} if train.get('ema_decay') else {})  # a higher decay would hardly follow the run
    opt['logger'].update(print_freq=1, use_tb_logger=False)
    loss.update({'random_weights': True} if loss.get('type') == 'LPIPSLoss' else {})
    loss.update({'path': None} if loss.get('path') else {})


def _use_large_frames(opt: dict[str, Any]) -> None:
    """Replace the datasets whose frames are too small for a flow network, or do not match the cached features."""
    for phase, data in opt['datasets'].items():
        if phase == 'train':
            if opt['network_g']['type'] == 'BasicVSRPlusPlus':
                opt['datasets'][phase] = {**_LARGE_CROPS, 'num_worker_per_gpu': 0, 'batch_size_per_gpu': 1}
        elif 'cache' in data:
            data.update(dataroot_gt='datasets/cached', cache='datasets/clean_clips_cache')
        elif 'Cache' not in data['type'] and 'dataroot_gt' in data:
            data['dataroot_gt'] = 'datasets/REDS4/GT'
            if 'dataroot_lq' in data:
                data['dataroot_lq'] = f'datasets/REDS4/{"BIx4" if opt["scale"] > 1 else "GT"}'
            data.pop('meta_info_file', None)


def _custom_model(model: str, entry_point: list[str], folder: Path, tree: Path) -> Commands:
    """Train with the safeguards and a validation, and then resume."""
    shutil.copy(_UNUSUAL, folder / 'mine.py')
    images = {'dataroot_gt': 'datasets/DF2K/val/GT', 'dataroot_lq': 'datasets/DF2K/val/LQ'}
    train = {'total_iter': 2, 'optim_g': {'type': 'Adam', 'lr': 0.01}, 'pixel_opt': {'type': 'HuberLoss'}}
    opt = {'name': 'run', 'model_type': model, 'scale': 4, 'num_gpu': 0, 'manual_seed': 0, 'imports': ['mine.py']}
    opt |= {'network_g': {'type': 'Chain', 'kinds': _LAYERS.get(model, ['conv', 'batch'])}, 'path': {}}
    opt['datasets'] = {
        'train': {'name': 'data', 'type': 'ConstantDataset', 'batch_size_per_gpu': 2, 'num_worker_per_gpu': 0},
        'val': {'name': 'images', 'type': 'PairedImageDataset', 'io_backend': {'type': 'disk'}, **images},
    }
    opt['train'] = train | {'scheduler': {'type': 'MultiStepLR', 'milestones': [3]}} | _MODEL_OPTIONS.get(model, {})
    opt['val'] = {'val_freq': 2, 'save_img': False, 'metrics': {'psnr': {'type': 'calculate_psnr', 'crop_border': 0}}}
    if model == 'FeedsChannelsLast':  # it asserts a memory format that the script sets after the trial validation
        del opt['val'], opt['datasets']['val']
    opt['logger'] = {'print_freq': 1, 'save_checkpoint_freq': 2, 'use_tb_logger': False}
    command = [*entry_point, '-opt', write_options(opt, folder / 'run.yml').name]
    resuming = [*command, '--auto_resume', '--force_yml', 'train:total_iter=4']
    return [command] if model in _NOT_RESUMABLE else [command, resuming]


def _restoration(network: dict[str, Any] | str, source: str, flags: str, folder: Path, tree: Path) -> Commands:
    words = ['dlvr_plugin.cli', 'restore', f'datasets/{source}', '-o', f'out{Path(source).suffix}', *flags.split()]
    if isinstance(network, str):
        return [[*words, '--engine', 'torch', '--model', network]]
    (folder / 'nets.py').write_text(FIXED_SIZE_NETWORK, encoding='utf-8')
    if network['type'] == 'FixedNet':
        torch.save({'params': {'position': torch.full((network['height'], network['width']), 0.1)}}, folder / 'g.pth')
    else:
        _write_weights(network, folder / 'g.pth')
    write_options({'network_g': network, 'imports': ['nets.py']}, folder / 'net.yml')
    return [[*words, '--engine', 'torch', '--model', 'g.pth', '--opt', 'net.yml', '--import', 'nets.py']]
