"""Freezes the generator's layers that ``train.freeze_g`` names."""

import logging
from collections.abc import Collection, Mapping, Sequence
from fnmatch import fnmatchcase
from functools import partial
from typing import Any

from torch import nn

from dlvr_plugin.archs import spec_of
from dlvr_plugin.core.basicsr_api import get_logger, source_of
from dlvr_plugin.core.declarations import check_value
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.names import nearest, shorten
from dlvr_plugin.core.registries import is_of_plugin
from dlvr_plugin.training.protocols import WARM_UPS

ALL_BUT_RECONSTRUCTION = 'all_but_reconstruction'


def freeze_generator(model: Any) -> None:
    """Freeze the layers for the whole run, and log the number of trained parameters. Repeated calls have no effect.

    Raises:
        InvalidValueError: A name matches no layer, or no parameter is left to train.
    """
    train = (model.opt.get('is_train') and model.opt.get('train')) or {}
    if not (option := train.get('freeze_g')) or hasattr(model, 'frozen_g') or _has_own_option(model):
        return
    check_value('train.freeze_g', option, str | Sequence[str])
    net = model.get_bare_model(model.net_g)
    parameters = dict(net.named_parameters())
    layers = [option] if isinstance(option, str) else option
    frozen = model.frozen_g = {name for layer in layers for name in _select(layer, parameters, model.opt['network_g'])}
    trained = [name for name, each in parameters.items() if each.requires_grad and name not in frozen]
    _check_trained(trained, train)
    norms = [name for name, each in net.named_modules() if hasattr(each, 'running_mean') and f'{name}.weight' in frozen]
    keep_frozen = partial(_keep_frozen, [parameters[name] for name in frozen], norms)
    keep_frozen(net)
    net.register_forward_pre_hook(keep_frozen)  # BasicSR unfreezes all layers at the end of fix_flow and tsa_iter
    count, total = (sum(parameters[name].numel() for name in names) for names in (trained, parameters))
    get_logger().info(f'train.freeze_g: training {count:,d} of {total:,d} parameters, in {_list_layers(trained)}.')
    get_logger().addFilter(_is_not_about_one_parameter)


def _has_own_option(model: Any) -> bool:
    """Return True if a custom model reads an option of the same name."""
    return any('freeze_g' in source_of(base) for base in type(model).__mro__ if not is_of_plugin(base))


def _select(layer: str, names: Collection[str], network: Mapping[str, Any]) -> set[str]:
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
    return set(names) - names_in_layers(names, spec.reconstruction)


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


def _keep_frozen(parameters: Sequence[nn.Parameter], norms: Sequence[str], net: nn.Module, *inputs: Any) -> None:
    for parameter in parameters:
        parameter.requires_grad = False
    for name in norms:
        net.get_submodule(name).eval()


def _list_layers(names: Collection[str]) -> str:
    return shorten(', '.join(dict.fromkeys(name.partition('.')[0] for name in names)), 400)


def _is_not_about_one_parameter(record: logging.LogRecord) -> bool:
    """Return False for the warning that ``SRModel`` logs for each frozen tensor."""
    return not (record.funcName == 'setup_optimizers' and str(record.msg).endswith(' will not be optimized.'))
