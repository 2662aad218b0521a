"""Writes the options with which a model trains with a loss that it has ignored, from the calls that it has made."""

import inspect
import json
import textwrap
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

import yaml
from torch import Tensor

from dlvr_plugin.losses.combined_loss import CombinedLoss
from dlvr_plugin.options.problems import KeyPath, dotted
from dlvr_plugin.training.loss_sections import LossSection


class Call(NamedTuple):
    """A call in which a loss has compared frames that have a gradient with a target, and has returned scalars."""

    shape: tuple[int, ...]
    num_args: int
    keywords: tuple[str, ...]


def record_call(calls: dict[int, Call | None], loss: Any, args: tuple[Any, ...], *rest: Any) -> None:
    """A forward hook that stores a ``Call``, or None for any other call, such as that of a GAN loss."""
    *kwargs, result = rest  # PyTorch 1.13 does not pass the keyword arguments
    values = result if isinstance(result, (tuple, list)) else (result,)
    has_frames = len(args) > 1 and all(isinstance(each, Tensor) and each.dim() in (4, 5) for each in args[:2])
    if has_frames and args[0].requires_grad and all(each.numel() == 1 for each in values if isinstance(each, Tensor)):
        calls[id(loss)] = Call(tuple(args[0].shape), len(args), tuple(kwargs[0]) if kwargs else ())
    elif id(loss) not in calls:
        calls[id(loss)] = None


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
            'No other loss in the option file was called on frames, so a CombinedLoss cannot add it to one. Change '
            "the model's training step to add loss(output, gt) to its total loss. See docs/mix.md."
        )
    # Losses on flows, features or downscaled frames get smaller tensors than the loss on the restored frames.
    host, _ = max(hosts, key=lambda each: (each[0].key == ('train', 'pixel_opt'), each[1].shape[-2:]))
    is_plain_sum = host.loss_class is CombinedLoss and host.options.keys() == {'type', 'losses'}
    entries = [*(host.options['losses'] if is_plain_sum else [host.options]), *(each.options for each in unused)]
    changes: dict[str, Any] = {}
    _set(changes, host.key, {'type': 'CombinedLoss', 'losses': entries})
    for each in unused:
        if _is_named(each.key):
            _set(changes, each.key, {'type': 'L1Loss'} if each.key in required else None)
    plain = json.loads(json.dumps(changes, default=str))  # BasicSR's sections are ordered dicts
    text = yaml.safe_dump(plain, sort_keys=False, default_flow_style=None, width=1000).replace(': null\n', ': ~\n')
    removal = ''.join(f'remove {dotted(each.key)}, and ' for each in unused if not _is_named(each.key))
    note = ' (L1Loss only fills an option that the model may require)' * any(each.key in required for each in unused)
    return (
        f'The model does call {dotted(host.key)}. To add the loss there, {removal}replace these options{note}:\n'
        f'{textwrap.indent(text.rstrip(), "  ")}'
    )


def _can_host(section: LossSection, call: Call, unused: Sequence[LossSection]) -> bool:
    """Return True if the unused losses accept the arguments of the call, which a ``CombinedLoss`` passes on."""
    if not _is_named(section.key) or call.shape[-3] not in (1, 3) or any(map(section.contains, unused)):
        return False
    try:
        for each in unused:
            forward = inspect.signature(each.loss_class.forward)  # type: ignore[attr-defined]
            forward.bind('self', *range(call.num_args), **dict.fromkeys(call.keywords))
    except TypeError:
        return False
    return True


def _is_named(key: KeyPath) -> bool:
    """Return False for an entry of a list, which YAML cannot set on its own."""
    return all(isinstance(part, str) for part in key)


def _set(options: dict[Any, Any], key: KeyPath, value: Mapping[str, Any] | None) -> None:
    for part in key[:-1]:
        options = options.setdefault(part, {})
    options[key[-1]] = value
