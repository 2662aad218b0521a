"""Builds the loss network T of a loss from its checkpoint or its options."""

from collections.abc import Mapping
from typing import Any

from torch import Tensor

from dlvr_plugin.core.errors import CheckpointError, InvalidValueError
from dlvr_plugin.method.paper.bundled_t import is_bundled, narrowed
from dlvr_plugin.method.paper.loss_network import LossNetT

_USE_NET_T = 'Use the net_t_*.pth of a DiscriminativeSpaceModel run, or remove path to use the bundled T.'
_IN_LOSS = 'learning.net_t.'  # the prefix of T in the state of a DiscriminativeSpaceLoss that trains it


def build_loss_network(path: str | None, param_key: str | None, network_t: Mapping[str, Any] | None) -> Any:
    """Build T from ``network_t``, or else as the checkpoint records it. Without a path, T is untrained.

    Raises:
        CheckpointError: If the file does not contain matching weights for T.
        InvalidValueError: If the type of T is not registered.
    """
    if path is None:
        arguments = dict(network_t or {})
        return _find_arch(str(arguments.pop('type', 'LossNetT')))(**arguments)
    from dlvr_plugin.weights import checkpoint

    content = checkpoint.read_checkpoint(path)
    weights = _trained_in_loss(content, path) or checkpoint.weights_in(content, path, param_key)
    weights = _trained_in_loss(weights, path) or weights  # a loss's state under a key of the user's checkpoint
    if any(name.startswith('net_t.') for name in weights) and 'exp_avg' in weights:
        raise CheckpointError(f'{path} is a state of LearnedPerceptualLoss, whose T cannot be frozen. {_USE_NET_T}')
    arguments = dict(network_t or (checkpoint.description_in(content, path) or {}).get('network', {}))
    name = str(arguments.pop('type', 'LossNetT'))
    arch = _find_arch(name)
    if not network_t and isinstance(arch, type) and not hasattr(arch, 'extract'):
        raise CheckpointError(f'{path} contains {name}, which is not a loss network. {_USE_NET_T}')
    if not network_t and arguments.get('norm') == 'sync':  # it requires a GPU, and the weights are the same without it
        del arguments['norm']
    net_t = arch(**arguments)
    weights = narrowed(weights, net_t) if is_bundled(path) else weights
    try:
        checkpoint.check_weights(
            weights, net_t.state_dict(), where=checkpoint.name_checkpoint(content, path), network=name
        )
    except CheckpointError as error:
        raise CheckpointError(f"{error} Set the loss's network_t as in the run that trained T.") from None
    if not any(each.is_meta for each in net_t.parameters()):
        net_t.load_state_dict(weights)
    return net_t


def _trained_in_loss(content: Mapping[str, Any], path: str) -> dict[str, Tensor]:
    """Return T from a training state or a loss's ``state_dict()``, or nothing if ``train_t`` has not trained one."""
    states = content['losses'] if isinstance(content.get('losses'), Mapping) else {}
    tensors = {f'{key}.{name}': value for key, state in states.items() for name, value in state.items()}
    found: dict[str, dict[str, Tensor]] = {}
    for key, value in (tensors or content).items():
        owner, prefix, name = str(key).partition(_IN_LOSS)
        if prefix:
            found.setdefault(owner.rstrip('.'), {})[name] = value
    if len(found) > 1:
        raise CheckpointError(
            f'{path} contains the loss networks of several losses: {", ".join(found)}. Save one of them with '
            "torch.save({'params': loss.net_t.state_dict()}, FILE), and set path to that file."
        )
    return next(iter(found.values()), {})


def _find_arch(name: str) -> Any:
    """Return a network class by name. The two built-in classes work without BasicSR."""
    if name == 'LossNetT':
        return LossNetT
    if name == 'TextureNetT':
        from dlvr_plugin.method.recipes.texture_network import TextureNetT

        return TextureNetT
    from dlvr_plugin.core.registries import ARCH_REGISTRY  # imports BasicSR

    try:
        return ARCH_REGISTRY.get(name)
    except KeyError:
        raise InvalidValueError(
            f'The loss network {name} is not registered. List its file under imports, or set another network_t.'
        ) from None
