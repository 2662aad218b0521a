"""Patches that save BasicSR checkpoints atomically with their metadata, and load them without executing code."""

import os
import re
from pathlib import Path
from typing import Any

import torch
from basicsr.models.base_model import BaseModel
from basicsr.utils import get_root_logger
from basicsr.utils.dist_util import master_only
from torch import Tensor, nn

from dlvr_plugin.archs.basicvsrpp import match_alignment
from dlvr_plugin.basicsr_integration.patch import Patch, patches
from dlvr_plugin.basicsr_integration.patches.loss_states import additions_to_state, save_unshared_losses
from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.core.wrappers import Function
from dlvr_plugin.options.rejection import reject
from dlvr_plugin.runs.checks.loaded_tensors import record_load
from dlvr_plugin.runs.training.precision import convert_tensors
from dlvr_plugin.weights.checkpoint import (
    DESCRIPTION,
    check_weights,
    describe_network,
    key_to_restore_with,
    name_checkpoint,
    read_checkpoint,
    weights_in,
    write_checkpoint,
)
from dlvr_plugin.weights.foreign_names import PARAM_KEYS, with_basicsr_names
from dlvr_plugin.weights.model_zoo import advise_on_missing, is_model_name
from dlvr_plugin.weights.training_state import best_metrics_of


def _in_default_format(tensor: Tensor) -> Tensor:
    """Undo ``train.channels_last``, because tools such as safetensors accept only contiguous tensors."""
    return tensor.contiguous() if tensor.dim() == 4 and tensor.layout == torch.strided else tensor


@master_only
def save_network(
    self: BaseModel,
    net: nn.Module | list[nn.Module],
    net_label: str,
    current_iter: int | str,
    param_key: str | list[str] = 'params',
) -> None:
    """Save networks atomically in BasicSR's checkpoint format, along with their architecture metadata.

    The file's hash is stored in ``self.saved_networks`` so that it can be included in the training state.
    """
    nets = net if isinstance(net, list) else [net]
    keys = param_key if isinstance(param_key, list) else [param_key]
    content: dict[str, Any] = {
        key: {
            name.removeprefix('module.'): _in_default_format(value.cpu())
            for name, value in self.get_bare_model(each).state_dict().items()
        }
        for key, each in zip(keys, nets, strict=True)
    }
    if description := describe_network(self.opt, net_label):
        content[DESCRIPTION] = description
    name = f'{net_label}_{"latest" if current_iter == -1 else current_iter}.pth'
    digest = write_checkpoint(Path(self.opt['path']['models']) / name, content)
    self.saved_networks = {**getattr(self, 'saved_networks', {}), name: digest}


def save_training_state(self: BaseModel, epoch: int, current_iter: int) -> None:
    """Save the training state in rank 0, and the loss networks that the other ranks train alone."""
    save_unshared_losses(self, current_iter)
    _save_shared_state(self, epoch, current_iter)


@master_only
def _save_shared_state(self: BaseModel, epoch: int, current_iter: int) -> None:
    """Save the training state in BasicSR's format, plus the names and hashes of the matching network files.

    If the training loop has attached a ``run_state`` callback to the model, its return value is also saved.
    """
    if current_iter == -1:
        return
    networks = getattr(self, 'saved_networks', {})
    state = {
        'epoch': epoch,
        'iter': current_iter,
        'optimizers': [optimizer.state_dict() for optimizer in self.optimizers],
        'schedulers': [scheduler.state_dict() for scheduler in self.schedulers],
        'networks': {name: digest for name, digest in networks.items() if name.endswith(f'_{current_iter}.pth')},
        'best_metric_results': best_metrics_of(self),
        **getattr(self, 'run_state', dict)(),
        **additions_to_state(self),
    }
    if hasattr(self, 'run_state'):  # the safeguards restore the format of the moments, whereas other loops do not
        state['optimizers'] = convert_tensors(state['optimizers'], _in_default_format)
    write_checkpoint(Path(self.opt['path']['training_states']) / f'{current_iter}.state', state)


def _advise_on_weights(missing: Path) -> str:
    """Return the fix for missing weights. The checkpoints of a training run cannot be downloaded."""
    if not (run := re.search(r'experiments/([^/]+)/models/net_[^/]+$', missing.as_posix())):
        return 'Train or download these weights'
    if any(missing.parent.glob('net_*.pth')):
        return f'Wait for the run {run[1]} to save it, choose another checkpoint in that folder'
    return f'Train the run {run[1]} first'


def _check_exists(opt: dict[str, Any], letter: str, load_path: str | Path) -> None:
    is_missing = not os.path.lexists(load_path) and not is_model_name(load_path)
    if load_path == opt['path'].get(key := f'pretrain_network_{letter}') and is_missing:
        fix = _advise_on_weights(Path(load_path))
        raise CheckpointError(f'{load_path} does not exist. {fix}, or change path.{key}.{advise_on_missing(load_path)}')


def load_network(
    self: BaseModel, net: nn.Module, load_path: str | Path, strict: bool = True, param_key: str | None = 'params'
) -> None:
    """Load network weights like BasicSR's ``load_network``, but with a concise error message if they do not match.

    At test time, the EMA weights are loaded (as in validation) unless ``path.param_key_g`` is set or
    ``opt['prefer_ema']`` is false. If the checkpoint has no EMA weights, the EMA network is initialized from the
    generator weights. A test or a new training run warns if the checkpoint has both and the options do not choose.

    Raises:
        CheckpointError: The file cannot be read, is missing ``param_key``, or contains a different network.
    """
    letter = next((name[4] for name, each in vars(self).items() if each is net), '*')  # 'g' for net_g and net_g_ema
    _check_exists(self.opt, letter, load_path)
    net, content, paths = self.get_bare_model(net), read_checkpoint(load_path), self.opt['path']
    translated = with_basicsr_names(content, net.state_dict())
    is_main = f'net_{letter}' in vars(self) and self.get_bare_model(vars(self)[f'net_{letter}']) is net  # not its EMA
    if is_main and param_key == paths.get(f'param_key_{letter}'):
        _check_key(self.opt, letter, translated or content, load_path, is_translated=bool(translated))
    if translated:
        content, param_key = translated, _translate_key(translated, load_path, param_key)
    is_open, has_both = 'param_key_g' not in paths, {'params', 'params_ema'} <= content.keys()
    if is_open and not self.is_train:
        preferred = 'params_ema' if self.opt.get('prefer_ema', True) else param_key
        param_key = preferred if has_both else key_to_restore_with(content, load_path)
    elif param_key == 'params_ema' and param_key not in content:
        param_key = paths.get('param_key_g', 'params')
        if param_key != 'params_ema':
            get_root_logger().info(f'Loading: params_ema does not exist, use {param_key}.')
    is_new_generator = letter == 'g' and param_key == 'params' and not paths.get('resume_state')
    if is_open and has_both and (is_new_generator or not self.is_train):
        get_root_logger().warning(
            f'{load_path} contains both params and params_ema (the EMA weights). '
            f'{"Training starts from" if self.is_train else "Testing"} {param_key}. To choose, set path.param_key_g to '
            'params or params_ema.'
        )
    weights = weights_in(content, load_path, param_key)
    get_root_logger().info(f'Loading {type(net).__name__} model from {load_path}, with param key: [{param_key}].')
    if strict or paths.get('resume_state') or not self.is_train:
        match_alignment(net, weights)
    if strict:
        option = f'path.strict_load_{letter}' if self.is_train and not paths.get('resume_state') else None
        where = name_checkpoint(content, load_path)
        check_weights(weights, net.state_dict(), where=where, network=type(net).__name__, option=option)
    else:
        self._print_different_keys_loading(net, weights, strict)
    result = net.load_state_dict(weights, strict=strict)
    if is_main:
        record_load(self, letter, net, result, load_path)


def _check_key(
    opt: dict[str, Any], letter: str, content: dict[str, Any], path: str | Path, *, is_translated: bool
) -> None:
    """Reject a ``param_key`` option in whose place another key would be loaded.

    A missing ``params_ema`` is not an error, because a run without EMA has only one set of weights.
    """
    given = opt['path'].get(option := f'param_key_{letter}')
    key = {**PARAM_KEYS, 'state_dict': None}.get(given, given) if is_translated else given
    if key not in (None, 'params_ema', *content) and (is_translated or 'params' in content):
        keys = ' or '.join(each for each in PARAM_KEYS.values() if each in content)
        reject(
            opt, 'ignored_options', f'path.{option}: {path} has no key {given!r}. Use {keys}.', error=CheckpointError
        )


def _translate_key(content: dict[str, Any], path: str | Path, key: str | None) -> str | None:
    """Return the key in a translated checkpoint."""
    return key if (key := PARAM_KEYS.get(key or '', key)) in content else key_to_restore_with(content, path)


@patches('the best metrics are lost when resuming', (BaseModel, 'resume_training'))
def _remember_best_metrics(original: Function, self: BaseModel, resume_state: dict[str, Any]) -> None:
    original(self, resume_state)
    if resume_state.get('best_metric_results'):
        self.best_metric_results = resume_state['best_metric_results']


_PARTS = 'an interrupted save leaves a partial file, and training continues after a failed save'
_LOADING = (
    'an environment variable can make loading execute code, a mismatched checkpoint prints a very long error, tests '
    'and validation use different weights, and EMA cannot be initialized from published weights'
)
PATCHES = (
    Patch.of_stock(_PARTS, BaseModel, 'save_network', lambda broken: save_network),
    Patch.of_stock(_PARTS, BaseModel, 'save_training_state', lambda broken: save_training_state),
    Patch.of_stock(_LOADING, BaseModel, 'load_network', lambda broken: load_network),
    *_remember_best_metrics,
)
