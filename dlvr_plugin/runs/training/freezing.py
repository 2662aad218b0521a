"""Freezes the generator's layers and statistics for ``train.freeze_g`` and ``train.freeze_norm_g``."""

import logging
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from fnmatch import fnmatchcase
from functools import partial, wraps
from typing import Any, Literal

import torch
from torch import Tensor, nn
from torch.optim import Optimizer
from torch.utils import checkpoint

from dlvr_plugin.archs import spec_of
from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.declarations import check_value
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.names import nearest, shorten
from dlvr_plugin.core.program import RUN_RESOURCES
from dlvr_plugin.options.capabilities import capabilities_of
from dlvr_plugin.options.rejection import reject
from dlvr_plugin.options.yaml_reader import value_at
from dlvr_plugin.runs.checks.conflicts import enforce, find_start_conflicts
from dlvr_plugin.runs.checks.conflicts.setup import Setup
from dlvr_plugin.runs.checks.loaded_tensors import partial_loads
from dlvr_plugin.runs.training.automatic_settings import ALL_BUT_RECONSTRUCTION, choose
from dlvr_plugin.runs.training.protocols import WARM_UPS


@contextmanager
def differentiable_checkpoints() -> Iterator[None]:
    """Use non-reentrant checkpointing for constant inputs, for which the reentrant kind computes no gradients."""
    original: Any = checkpoint.CheckpointFunction

    class CheckpointFunction(original):
        @classmethod
        def apply(cls, function: Any, preserves_rng: bool, *inputs: Any) -> Any:
            if torch.is_grad_enabled() and not any(torch.is_tensor(each) and each.requires_grad for each in inputs):
                return checkpoint.checkpoint(function, *inputs, use_reentrant=False, preserve_rng_state=preserves_rng)
            return original.apply(function, preserves_rng, *inputs)

    vars(checkpoint)['CheckpointFunction'] = CheckpointFunction
    try:
        yield
    finally:
        vars(checkpoint)['CheckpointFunction'] = original


def weights_of(optimizer: Optimizer) -> list[Any]:
    """Return an optimizer's parameters in the order of its state dict."""
    return [weight for group in optimizer.param_groups for weight in group['params']]


def _call_before_step(optimizer: Any, hook: Callable[..., None]) -> None:
    try:
        optimizer.register_step_pre_hook(hook)
    except AttributeError:  # PyTorch 1.13, or a wrapper that does not call the constructor of Optimizer

        @wraps(original := optimizer.step)
        def step(*args: Any, **kwargs: Any) -> Any:
            hook()
            return original(*args, **kwargs)

        optimizer.step = step


@dataclass
class FrozenTensors:
    """The frozen parameters, the trained parameters by name, and the names of the frozen buffers of a generator."""

    net: nn.Module
    frozen: list[nn.Parameter]
    trained: dict[str, nn.Parameter]
    buffers: list[str]
    is_checked: bool = False

    def watch(self, model: Any) -> None:
        """Guard each update of the generator. Its weights must already be loaded."""
        saved = self.net.state_dict()
        self._values = {name: saved[name].clone() for name in self.buffers if name in saved}
        for optimizer in model.optimizers:
            if {*self.trained.values()} & {*weights_of(optimizer)}:
                _call_before_step(optimizer, lambda *step: self._before_step(model.optimizers))

    @torch.no_grad()
    def _before_step(self, optimizers: list[Optimizer]) -> None:
        for parameter in self.frozen:  # the model may have unfrozen them, and called its layers directly
            parameter.grad = None
        if not self.is_checked:
            self._check(optimizers)
        for name, value in self._values.items():
            self.net.get_buffer(name).copy_(value)

    def _check(self, optimizers: list[Optimizer]) -> None:
        """Find the buffers that custom layers update, and warn about trainable tensors without a gradient."""
        self.is_checked, now = True, self.net.state_dict()
        self._values = {
            name: old
            for name, old in self._values.items()
            if old.shape == now[name].shape and not old.to(now[name]).equal(now[name])
        }
        updated = {each for optimizer in optimizers for each in weights_of(optimizer) if each.grad is not None}
        unlisted = updated - {*self.trained.values()}
        if added := [name for name, each in self.net.named_parameters() if each in unlisted]:
            get_logger().warning(f'train.freeze_g: the model also trains {shorten(", ".join(added), 300)}.')
        if idle := [name for name, each in self.trained.items() if each.requires_grad and each not in updated]:
            get_logger().warning(
                f'train.freeze_g: {len(idle)} tensors are not frozen, but the first step does not train them: '
                f'{shorten(", ".join(idle), 300)}. Check that they affect the loss and belong to an optimizer.'
            )


def keep_buffers(net: nn.Module, layers: Sequence[str]) -> None:
    """Keep some layers in evaluation mode, in which batch norm and spectral norm do not update their buffers."""
    for layer in map(net.get_submodule, layers):
        layer.training, vars(layer)['train'] = False, partial(_train_only_children, layer)
    if layers:  # the model may still replace them, as in a conversion to SyncBatchNorm
        net.register_forward_pre_hook(partial(_evaluate, layers))


def _evaluate(layers: Sequence[str], net: nn.Module, *call: Any) -> None:
    for name in layers:
        net.get_submodule(name).training = False


def _train_only_children(layer: nn.Module, mode: bool = True) -> nn.Module:
    type(layer).train(layer, mode)
    layer.training = False
    return layer


def _norm_layers(net: nn.Module) -> dict[str, nn.Module]:
    """Return the layers that update running statistics."""
    return {
        name: each
        for name, each in net.named_modules()
        if getattr(each, 'track_running_stats', hasattr(each, 'running_mean')) and 'train' not in vars(each)
    }


def _keep_statistics(model: Any, net: nn.Module, layers: Sequence[str]) -> None:
    if layers:
        keep_buffers(net, layers)
        get_logger().info(f'train.freeze_norm_g: keeping the statistics of {len(layers)} normalization layers.')
        vars(model).get('automatic_settings', {})['frozen_norms'] = list(layers)  # even if the option is removed


def _keep_pretrained_statistics(model: Any, net: nn.Module) -> None:
    """Apply the default of ``train.freeze_norm_g``. Small batches would replace the statistics with worse ones."""
    opt, norms = model.opt, _norm_layers(net)
    has_file = value_at(opt, ('path', 'pretrain_network_g')) or value_at(opt, ('network_g', 'type')) == 'SpandrelNet'
    may_freeze = has_file and not isinstance(net, torch.jit.ScriptModule)  # it accepts no hooks
    loaded = [name for name, layer in norms.items() if may_freeze and _has_learned(layer)]
    _keep_statistics(model, net, [name for name in choose(model, 'frozen_norms', loaded) or () if name in norms])


def _has_learned(layer: nn.Module) -> bool:
    """Return False for the initial statistics, which remain if the file lacks the layer or is an initialization."""
    found = ((getattr(layer, name, None), initial) for name, initial in (('running_mean', 0), ('running_var', 1)))
    return any(torch.is_tensor(value) and (value != initial).any() for value, initial in found)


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
        check_value('train.freeze_norm_g', option := opt['train'].get('freeze_norm_g'), bool | None)
        _keep_statistics(model, net, list(_norm_layers(net)) if option else [])


def finish_freezing(model: Any) -> None:
    """Freeze a completely built model, in case it does not call ``model_to_device``, and check its gradients.

    Raises:
        InvalidValueError: If the layers cannot be frozen, or the options of a new run conflict.
    """
    freeze_generator(model)
    if '_dlvr_frozen' not in vars(model):
        return
    net, capabilities = model.get_bare_model(model.net_g), capabilities_of(model.opt, type(model))
    setup = Setup(model.opt, type(model))
    is_loaded = bool(setup.train('tsa_iter')) and 'g' not in partial_loads(model)
    enforce(setup, find_start_conflicts(setup, is_loaded=is_loaded), uses_plugin=capabilities_of(model.opt).uses_plugin)
    # The model may have replaced its generator or some layers after calling model_to_device.
    if model._dlvr_frozen and set(model._dlvr_frozen.frozen) - set(net.parameters()):
        try:
            if not getattr(model.net_g, 'find_unused_parameters', True):  # DDP already waits for their gradients
                raise InvalidValueError('To freeze them, set find_unused_parameters: true.')
            model._dlvr_frozen = _freeze(net, model.opt)
        except InvalidValueError as error:
            problem = 'train.freeze_g has no effect on the layers that the model has replaced after building them.'
            reject(model.opt, 'ignored_options', f'{problem} {error}')
    if (option := model.opt['train'].get('freeze_norm_g')) is None:
        _keep_pretrained_statistics(model, net)
    elif not option:
        vars(model).get('automatic_settings', {}).pop('frozen_norms', None)
    elif 'train.freeze_norm_g' not in capabilities.left_to_fork:
        _keep_statistics(model, net, list(_norm_layers(net)))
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
