"""Finds the state dict in a loaded checkpoint, and checks it against a network."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import torch
from torch import Tensor

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.core.names import shorten

SAFETENSORS = '.safetensors'
# State dict keys in order of preference, including the names that other frameworks use.
_STATE_DICT_KEYS = ('params_ema', 'params', 'params-ema', 'state_dict', 'model_state_dict', 'model', 'net')


def key_to_restore_with(content: Mapping[str, Any], path: str | Path) -> str | None:
    """Return the default state dict key for inference and testing, preferring the EMA weights.

    Return None for a bare state dict, which is the format of most community checkpoints. The choice is logged if the
    checkpoint contains both ``params_ema`` and ``params``.
    """
    keys = [key for key in _STATE_DICT_KEYS if isinstance(content.get(key), Mapping)]
    if keys[:2] == ['params_ema', 'params']:
        get_logger().info(f'{path}: using the EMA weights (params_ema) instead of the latest weights (params).')
    if len(content) == 1 and all(isinstance(value, Mapping) for value in content.values()):
        keys = list(content)  # the only key, whatever its name, such as 'generator'
    is_plain = all(isinstance(value, Tensor) for value in content.values())
    return keys[0] if keys else None if is_plain else 'params'


def weights_in(content: Mapping[str, Any], path: str | Path, param_key: str | None = 'params') -> dict[str, Tensor]:
    """Extract the state dict stored under ``param_key`` from a loaded checkpoint. See ``read_weights`` for details.

    Raises:
        CheckpointError: The key is missing, or its value is not a mapping from names to plain tensors.
    """
    path, found = Path(path), content
    if {'iter', 'optimizers', 'schedulers'} <= content.keys() and param_key not in content:
        raise CheckpointError(_explain_training_state(content, path))
    if path.suffix.lower() == SAFETENSORS:
        found = content[param_key if param_key == 'params_ema' and param_key in content else 'params']
    elif param_key is not None:
        if param_key not in content and 'params' in content:
            get_logger().info(f'The key {param_key} does not exist in {path}. Loading params instead.')
            param_key = 'params'
        if param_key in content:
            found = content[param_key]
        elif content and all(isinstance(value, Tensor) for value in content.values()):
            param_key = None  # a bare state dict, like most community checkpoints
        else:
            raise CheckpointError(f'{path} has no key {param_key!r}. {_advise_on_keys(content)}')
    where = str(path) if param_key is None or path.suffix.lower() == SAFETENSORS else f'{path} (key {param_key})'
    if not isinstance(found, Mapping):
        raise CheckpointError(f'{where} is not a state dict: expected named tensors, got {name_kind(found)}.')
    for name, value in found.items():
        if problem := _find_weight_problem(name, value):
            raise CheckpointError(f'{where} is not a valid state dict: {problem}.')
    return {name.removeprefix('module.'): value for name, value in found.items()}


def _explain_training_state(state: Mapping[str, Any], path: Path) -> str:
    models = path.parent.parent / 'models' if path.parent.name == 'training_states' else Path('models')
    note = ' The T of LearnedPerceptualLoss cannot be used as a frozen network.' if 'losses' in state else ''
    return (
        f'{path} is a training state, not the weights of a network. Use {models / f"net_g_{path.stem}.pth"} for the '
        f'generator, or the net_t_*.pth of a DiscriminativeSpaceModel run for the loss network T.{note}'
    )


def _advise_on_keys(content: Mapping[str, Any]) -> str:
    keys = [
        _shorten(key)
        for key, value in content.items()
        if isinstance(value, Mapping) and all(isinstance(each, Tensor) for each in value.values())
    ]
    if not keys:
        return 'None of its keys contains a state dict. Use a file with network weights.'
    return f'Keys with weights: {", ".join(keys[:3])}{", ..." * (len(keys) > 3)}. Set param_key_* to one of them.'


def _find_weight_problem(name: Any, value: Any) -> str | None:
    if not isinstance(name, str):
        return f'the name {_shorten(name)} is {name_kind(name)}, not a string'
    if not isinstance(value, Tensor):
        return f'{_shorten(name)} is {name_kind(value)}, not a tensor'
    if value.is_meta or value.is_nested or value.is_quantized or value.is_complex() or value.layout != torch.strided:
        return f'{_shorten(name)} is a meta, nested, quantized, complex or sparse tensor, which is not supported'
    return None


def name_kind(value: Any) -> str:
    """Return the type of a value with its article, such as 'a list', for an error message."""
    if value is None:
        return 'None'
    name = type(value).__name__
    return f'{"an" if name[0] in "aeiouAEIOU" else "a"} {name}'


def _shorten(value: Any) -> str:
    text = value if isinstance(value, str) else f'{value!r:.60}' if isinstance(value, (int, float)) else '(...)'
    text = text.encode(errors='backslashreplace').decode()
    return shorten(text)


def check_weights(
    found: Mapping[str, Any],
    wanted: Mapping[str, Any],
    *,
    where: str,
    network: str,
    is_strict: bool = True,
    option: str | None = None,
) -> None:
    """Check that the tensor names and shapes of a loaded state dict, ``found``, match a network's, ``wanted``.

    Without ``is_strict``, one matching tensor is enough. Errors name the file ``where`` and the ``network``. If most
    tensors match, they suggest disabling ``option``, which controls strict loading.

    Raises:
        CheckpointError: The weights belong to a different network. The message names the first mismatched tensor.
    """
    found_shapes, wanted_shapes = (
        {name: tuple(value.shape) for name, value in each.items() if hasattr(value, 'shape')}
        for each in (found, wanted)
    )
    wrong = [name for name, shape in wanted_shapes.items() if found_shapes.get(name) != shape]
    extra = [name for name in found_shapes if name not in wanted_shapes]
    if (wrong or extra) if is_strict else len(wrong) == len(wanted_shapes):
        first = (wrong or extra)[0]
        fitting = len(wanted_shapes) - len(wrong)
        remedy = ' Match the network options to the checkpoint, or choose another file.'
        if option and fitting > len(wrong):
            remedy = f' To load the {fitting} matching tensors and train the rest from scratch, set {option}: false.'
        if 'conv_first_3.weight' in extra and 'pcd_align.cas_dcnpack.weight' in found:
            remedy = ' This EDVR has HR_in without predeblur, a variant of the first release that BasicSR cannot run.'
        raise CheckpointError(
            f'{where} does not match {network}: {len(wrong)} of {len(wanted_shapes)} tensors are missing or have a '
            f'different shape, and {len(extra)} are unexpected. For example, {first} is '
            f'{found_shapes.get(first, "missing")} in the file and {wanted_shapes.get(first, "missing")} in the '
            f'network.{remedy}'
        )
