"""Freezes the generator's layers that ``train.freeze_g`` names."""

import logging
from collections.abc import Collection, Mapping, Sequence
from fnmatch import fnmatchcase
from functools import partial
from typing import Any, Literal

from torch import Tensor, nn

from dlvr_plugin.archs import spec_of
from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.declarations import check_value
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.names import nearest, shorten
from dlvr_plugin.core.run_resources import RUN_RESOURCES
from dlvr_plugin.options.capabilities import capabilities_of
from dlvr_plugin.runs.training.frozen_gradients import FrozenTensors, differentiable_checkpoints
from dlvr_plugin.runs.training.frozen_statistics import apply_norm_option, keep_buffers
from dlvr_plugin.runs.training.protocols import WARM_UPS

ALL_BUT_RECONSTRUCTION = 'all_but_reconstruction'


def freeze_generator(model: Any) -> None:
    """Apply ``train.freeze_g`` and ``train.freeze_norm_g`` for the whole run. Repeated calls have no effect.

    Raises:
        InvalidValueError: A name matches no layer, or no parameter is left to train.
    """
    opt = getattr(model, 'opt', {})
    if not (opt.get('is_train') and opt.get('train') and hasattr(model, 'net_g')) or hasattr(model, '_dlvr_frozen'):
        return
    net, left = model.get_bare_model(model.net_g), capabilities_of(opt, type(model)).left_to_fork
    model._dlvr_frozen = _freeze(net, opt) if opt['train'].get('freeze_g') and 'train.freeze_g' not in left else None
    if 'train.freeze_norm_g' not in left:
        apply_norm_option(net, opt)


def finish_freezing(model: Any) -> None:
    """Freeze a completely built model, in case it does not call ``model_to_device``, and check its gradients."""
    freeze_generator(model)
    if '_dlvr_frozen' not in vars(model):
        return
    net, left = model.get_bare_model(model.net_g), capabilities_of(model.opt, type(model)).left_to_fork
    # The model may have replaced its generator or some layers after calling model_to_device.
    if model._dlvr_frozen and set(model._dlvr_frozen.frozen) - set(net.parameters()):
        try:
            if not getattr(model.net_g, 'find_unused_parameters', True):  # DDP already waits for their gradients
                raise InvalidValueError('To freeze them, set find_unused_parameters: true.')
            model._dlvr_frozen = _freeze(net, model.opt)
        except InvalidValueError as error:
            get_logger().warning(f'The model has replaced frozen layers, and the new ones are trained. {error}')
    if model.opt['train'].get('freeze_norm_g') and 'train.freeze_norm_g' not in left:
        apply_norm_option(net, model.opt)
    if model._dlvr_frozen:
        model._dlvr_frozen.watch(model)


def _freeze(net: nn.Module, opt: Mapping[str, Any]) -> FrozenTensors:
    """Freeze the layers, and log the number of trained parameters."""
    option = opt['train']['freeze_g']
    check_value('train.freeze_g', option, Literal['all_but_reconstruction'] | str | Sequence[str])
    tensors = {  # a shared tensor has several names, and each of them freezes it
        name: tensor
        for path, layer in net.named_modules(remove_duplicate=False)
        for name, tensor in (*layer.named_parameters(path, recurse=False), *layer.named_buffers(path, recurse=False))
    }
    layers = [option] if isinstance(option, str) else option
    selected = {tensors[name] for layer in layers for name in _select(layer, tensors, opt['network_g'])}
    frozen = {name: each for name, each in net.named_parameters() if each in selected}
    trained = {name: each for name, each in net.named_parameters() if each.requires_grad and name not in frozen}
    _check_trained(list(trained), opt['train'])
    keep_buffers(net, [name for name, layer in net.named_modules() if _is_frozen_norm(layer, selected)])
    keep_frozen = partial(_keep_frozen, list(frozen.values()))
    keep_frozen()
    net.register_forward_pre_hook(keep_frozen)  # BasicSR unfreezes all layers at the end of fix_flow and tsa_iter
    RUN_RESOURCES.enter_context(differentiable_checkpoints())
    count, total = (sum(each.numel() for each in part) for part in (trained.values(), net.parameters()))
    get_logger().info(f'train.freeze_g: training {count:,d} of {total:,d} parameters, in {_list_layers(trained)}.')
    get_logger().addFilter(_is_not_about_one_parameter)
    RUN_RESOURCES.callback(get_logger().removeFilter, _is_not_about_one_parameter)
    buffers = [name for name, each in net.named_buffers() if each in selected]
    return FrozenTensors(net, list(frozen.values()), trained, buffers)


def _is_frozen_norm(layer: nn.Module, selected: Collection[Tensor]) -> bool:
    own = dict(layer.named_buffers(recurse=False))
    statistics = [own[name] for name in ('running_mean', 'weight_u', '_u') if name in own]
    return bool(statistics) and any(
        each in selected for each in (*statistics, dict(layer.named_parameters()).get('weight'))
    )


def _select(layer: str, names: Mapping[str, Tensor], network: Mapping[str, Any]) -> set[str]:
    if layer != ALL_BUT_RECONSTRUCTION:
        if found := names_in_layers(names, [layer]):
            return found
        known = [ALL_BUT_RECONSTRUCTION, *{name.partition('.')[0] for name in names}]
        raise InvalidValueError(
            f'train.freeze_g: {shorten(layer)!r} matches no parameter of {network["type"]}.{nearest(layer, known)} Use '
            f'{ALL_BUT_RECONSTRUCTION}, or a list with some of {_list_layers(names)}.'
        )
    if not (spec := spec_of(network)) or not spec.reconstruction:
        raise InvalidValueError(
            f'train.freeze_g: {layer} requires an ArchSpec that names the reconstruction layers of {network["type"]}. '
            f'Instead, list some of {_list_layers(names)}.'
        )
    trained = {names[name] for name in names_in_layers(names, spec.reconstruction)}
    return {name for name, tensor in names.items() if tensor not in trained}


def names_in_layers(names: Collection[str], layers: Sequence[str]) -> set[str]:
    """Return the parameter names that belong to one of the layers, which may contain shell wildcards.

    >>> names_in_layers(['body.1.weight', 'body.10.weight'], ['b*.1'])
    {'body.1.weight'}
    """
    return {name for name in names for layer in layers if fnmatchcase(f'{name}.', f'{layer.rstrip(".")}.*')}


def _check_trained(trained: Sequence[str], train: Mapping[str, Any]) -> None:
    if not trained:
        raise InvalidValueError(f'train.freeze_g: {train["freeze_g"]} leaves nothing to train. Freeze fewer layers.')
    for key, (_, is_frozen) in WARM_UPS.items():
        if train.get(key) and all(map(is_frozen, trained)):
            raise InvalidValueError(
                f'train.{key} is {train[key]}, which freezes all layers that train.freeze_g leaves. Set {key}: ~.'
            )


def _keep_frozen(parameters: Sequence[nn.Parameter], *call: Any) -> None:
    for parameter in parameters:
        parameter.requires_grad = False


def _list_layers(names: Collection[str]) -> str:
    return shorten(', '.join(dict.fromkeys(name.partition('.')[0] for name in names)), 400)


def _is_not_about_one_parameter(record: logging.LogRecord) -> bool:
    """Return False for the warning that ``SRModel`` logs for each frozen tensor."""
    return not (record.funcName == 'setup_optimizers' and str(record.msg).endswith(' will not be optimized.'))
