"""The record of the recipe in a saved state, and the description of the arguments that shaped a state.

The name is part of the state dict's metadata. Safetensors and distributed checkpoints discard that, so the name is also
a tensor. The texture and pointwise recipes have no such tensor: their stored states lack it, and
``torch.distributed.checkpoint`` rejects a checkpoint in which a key is missing. T's first kernel tells these two apart.
"""

from collections.abc import Mapping
from typing import Any

import torch
from torch import Tensor

from dlvr_plugin.method.recipes.builtin import ANTIALIASED, BACKBONE, POINTWISE, RANDOM_T_CHANNELS, TEXTURE
from dlvr_plugin.method.recipes.recipe import LONGEST_NAME

_FIRST_KERNEL = 'net_t.extractor.0.conv.weight'
_STEM, _SECOND_BLOCK = 'net_t.backbone.stem.weight', 'net_t.backbone.layers.0.1.conv1.weight'
_BY_KERNEL_SIZE = {3: TEXTURE.name, 7: POINTWISE.name}


def name_tensor(name: str) -> Tensor | None:
    """Return the tensor that records a recipe's name, or None if the recipe does not need one."""
    if name in _BY_KERNEL_SIZE.values():
        return None
    return torch.tensor(list(name.encode().ljust(LONGEST_NAME, b'\0')), dtype=torch.uint8)


def saved_recipe(state: Mapping[str, Any], expected: str = BACKBONE.name, recorded: str | None = None) -> str | None:
    """Return the name of the recipe that saved a state, or None if the state does not contain T.

    Averaging states garbles the name. Unless the name that the metadata has ``recorded`` confirms it, the name is
    therefore compared with the possible averages of the ``expected`` name and of the built-in names.
    """
    if isinstance(tensor := state.get('recipe_name'), Tensor) and not tensor.is_meta:
        values = tensor.flatten().tolist()
        name = bytes(tensor.float().round().byte().flatten().tolist()).rstrip(b'\0').decode(errors='replace')
        known = [each for each in (expected, ANTIALIASED.name, BACKBONE.name) if each not in _BY_KERNEL_SIZE.values()]
        return name if name in (recorded, *known) else next((each for each in known if _is_average(values, each)), name)
    shape = _kernel_shape(state)
    return _BY_KERNEL_SIZE.get(shape[-1]) if shape else None


def _is_average(values: list[float], name: str) -> bool:
    """Return True if averaging n copies of a name can give these values. In uint8, sums overflow and EMAs truncate."""
    pairs = list(zip(values, name.encode().ljust(LONGEST_NAME, b'\0'), strict=False))
    return any(
        all(any(abs(n * max(byte - lost, 0) % 256 / n - value) < 1 for lost in (0, 1, 2)) for value, byte in pairs)
        for n in range(1, 257)
    )


def saved_backbone(state: Mapping[str, Any]) -> str | None:
    """Return 'bundled' or 'resnet18', depending on the depth of the backbone in a state, or None if it has none."""
    return None if _STEM not in state else 'resnet18' if _SECOND_BLOCK in state else 'bundled'


def has_other_backbone(*states: Mapping[str, Tensor]) -> bool:
    """Return True if the frozen weights of two states differ by more than rounding or averaging can explain."""
    stems = [each[_STEM].cpu().float() for each in states if _STEM in each and not each[_STEM].is_meta]
    return len(stems) == 2 and bool((stems[0] - stems[1]).norm() > 0.05 * stems[1].norm())


def describe(recipe: str, state: Mapping[str, Any]) -> str:
    """Return the arguments of the loss that a state fits, such as ``recipe='texture', num_channels=4``."""
    arguments = [f'recipe={recipe!r}']
    if backbone := saved_backbone(state):
        arguments.append(f'backbone={backbone!r}, num_channels=3 or 1')
    elif shape := _kernel_shape(state):
        if recipe == POINTWISE.name:
            arguments.append(f'start={"random" if shape[0] == RANDOM_T_CHANNELS[0] else "bundled"!r}')
        arguments.append(f'num_channels={"3 or 1" if (recipe, shape[1]) == (TEXTURE.name, 1) else shape[1]}')
    return ', '.join(arguments)


def _kernel_shape(state: Mapping[str, Any]) -> tuple[int, ...]:
    kernel = state.get(_FIRST_KERNEL)
    return tuple(kernel.shape) if isinstance(kernel, Tensor) and kernel.dim() == 5 else ()
