"""Advises how to add an unused loss to a loss that the model calls, based on the arguments of that call.

Forks that have another name or no registries also use this module, so it does not import BasicSR.
"""

import inspect
import json
import textwrap
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

import yaml
from torch import Tensor

from dlvr_plugin.losses.combined_loss import CombinedLoss
from dlvr_plugin.losses.loss_lookup import find_loss
from dlvr_plugin.losses.targets import find_frame_keys
from dlvr_plugin.options.yaml_reader import KeyPath, dotted, typed_sections
from dlvr_plugin.runs.checks.loss_sections import LossSection


class Call(NamedTuple):
    """A call in which a loss has compared frames that have a gradient with a target, and has returned scalars."""

    shape: tuple[int, ...]
    num_args: int
    keywords: tuple[str, ...]


def record_call(calls: dict[int, Call | None], loss: Any, args: tuple[Any, ...], *rest: Any) -> None:
    """A forward hook that stores a ``Call``, or None for any other call, such as that of a GAN loss."""
    kwargs, result = rest if len(rest) == 2 else ({}, *rest)  # PyTorch 1.13 does not pass the keyword arguments
    given = {**dict(enumerate(args)), **kwargs}
    frames = [given[key] for key in find_frame_keys(given) if given[key].dim() in (4, 5)]
    if len(frames) == 2 and frames[0].requires_grad and _fits_sum(result):
        calls[id(loss)] = Call(tuple(frames[0].shape), len(args), tuple(kwargs))
    elif id(loss) not in calls:
        calls[id(loss)] = None


def _fits_sum(result: Any) -> bool:
    """Return True for a scalar or a pair of scalars, in whose place the model can use a ``CombinedLoss``'s result."""
    values = result if isinstance(result, (tuple, list)) and len(result) == 2 else (result,)
    return all(each is None or (isinstance(each, Tensor) and each.numel() == 1) for each in values)


def advise(
    unused: Sequence[LossSection], used: Sequence[tuple[LossSection, Call]], required: Sequence[KeyPath] = ()
) -> str:
    """Return a sentence and the YAML that adds the unused losses to a loss that the model calls.

    Args:
        unused: The sections of the losses that were not called.
        used: The other sections, each with its last call.
        required: The keys among ``unused`` without which the model may fail to start.
    """
    hosts = [(section, call) for section, call in used if _can_host(section, call, unused)]
    if not hosts:
        return (
            'The model calls no other loss from the option file in a way that lets a CombinedLoss add it there. Change '
            "the model's training step to add loss(output, gt) to its total loss. See docs/mix.md."
        )
    # Losses on flows, features or downscaled frames get smaller tensors than the loss on the restored frames.
    host, _ = max(hosts, key=lambda each: (each[0].key == ('train', 'pixel_opt'), each[1].shape[-2:]))
    is_plain_sum = host.loss_class is CombinedLoss and host.options.keys() == {'type', 'losses'}
    entries = [*(host.options['losses'] if is_plain_sum else [host.options]), *(each.options for each in unused)]
    values: dict[KeyPath, Any] = {host.key: {'type': 'CombinedLoss', 'losses': entries}}
    values |= {each.key: {'type': 'L1Loss'} if each.key in required else None for each in unused}
    changes: dict[str, Any] = {}
    steps = []
    for key, value in values.items():
        if all(isinstance(part, str) for part in key):
            _set(changes, key, value)
        elif key == host.key:  # YAML cannot set one entry of a list
            steps.append(f'replace {dotted(key)} with {_as_yaml(value, is_one_line=True)}')
        else:
            steps.append(f'remove {dotted(key)}')
    if changes:
        note = ' (L1Loss only fills an option that the model may require)' * bool(required)
        steps.append(f'replace these options{note}:\n{textwrap.indent(_as_yaml(changes), "  ")}')
    return f'The model does call {dotted(host.key)}. To add the loss there, {", and ".join(steps)}{"." * (not changes)}'


def _as_yaml(options: Any, *, is_one_line: bool = False) -> str:
    plain = json.loads(json.dumps(options, default=str))  # BasicSR's sections are ordered dicts
    text = yaml.safe_dump(plain, sort_keys=False, default_flow_style=is_one_line or None, width=1000)
    return text.replace(': null\n', ': ~\n').rstrip()


def _can_host(section: LossSection, call: Call, unused: Sequence[LossSection]) -> bool:
    """Return True if the unused losses accept the arguments of the call, which a ``CombinedLoss`` passes on."""
    if call.shape[-3] not in (1, 3) or any(map(section.contains, unused)):
        return False
    try:
        for _, each in typed_sections([each.options for each in unused]):  # also the entries of a sum
            if forward := getattr(find_loss(each['type']), 'forward', None):
                inspect.signature(forward).bind('self', *range(call.num_args), **dict.fromkeys(call.keywords))
    except TypeError:
        return False
    return True


def _set(options: dict[Any, Any], key: KeyPath, value: Mapping[str, Any] | None) -> None:
    for part in key[:-1]:
        options = options.setdefault(part, {})
    options[key[-1]] = value
