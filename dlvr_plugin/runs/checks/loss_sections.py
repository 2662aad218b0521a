"""Finds the loss sections of an option file, and pairs them with the losses that a model has built.

Forks that have another name or no registries also use this module, so it does not import BasicSR.
"""

import re
from collections.abc import Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass
from typing import Any

from torch import nn

from dlvr_plugin.losses.combined_loss import CombinedLoss
from dlvr_plugin.losses.loss_lookup import find_loss
from dlvr_plugin.options.yaml_reader import KeyPath, dotted, typed_sections
from dlvr_plugin.weights.held_losses import LOSS_OPTIONS


@dataclass(frozen=True)
class LossSection:
    """A section of an option file whose ``type`` names a loss class."""

    key: KeyPath
    options: Mapping[str, Any]
    loss_class: type

    @property
    def is_of_plugin(self) -> bool:
        """Whether the class is one of the plugin's losses, or a subclass."""
        return any(each.__module__.startswith('dlvr_plugin.') for each in self.loss_class.__mro__)

    @property
    def is_off(self) -> bool:
        """Whether the weight is 0, so that a model may skip the loss."""
        return bool(self.options.get('loss_weight') == 0)

    def contains(self, other: 'LossSection') -> bool:
        """Return True if the other section is nested in this one."""
        return other.key != self.key == other.key[: len(self.key)]

    def __str__(self) -> str:
        outer, *inner = (section['type'] for _, section in typed_sections(self.options))
        return f'{dotted(self.key)} ({outer}{" of " * bool(inner)}{", ".join(inner)})'


def find_loss_sections(opt: Mapping[str, Any]) -> list[LossSection]:
    """Return copies of the training losses' sections, outer ones first. Some models empty them while they build."""
    sections = typed_sections({key: value for key, value in opt.items() if key not in ('val', 'datasets')})
    trained = {section['type'] for _, section in typed_sections({'train': opt.get('train')})}
    found = (
        (key, section, find_loss(section['type']))
        for key, section in sections
        # Any other top-level key may only hold the YAML anchor of a section in train.
        if section['type'] not in trained or re.match(r'train\b|network|\w*_opt\b', dotted(key))
    )
    return [LossSection(key, deepcopy(section), loss) for key, section, loss in found if isinstance(loss, type)]


def match_losses(sections: Sequence[LossSection], held: Mapping[str, nn.Module]) -> dict[KeyPath, nn.Module]:
    """Return the object of each section that has one. ``held`` contains the model's modules by attribute path.

    The class decides. If several sections or objects share a class, the most similar ones are paired.
    """
    matched: dict[KeyPath, nn.Module] = {}
    sums = [each for each in sections if issubclass(each.loss_class, CombinedLoss)]
    pairs = [
        (section, path, loss)
        for section in sections
        if not any(each.contains(section) for each in sums)
        for path, loss in held.items()
        if isinstance(loss, section.loss_class)
    ]
    # Sums come first, so that their entries are not taken for the losses of other sections.
    for section, _, loss in sorted(pairs, key=lambda pair: (pair[0] in sums, *_similarity(*pair)), reverse=True):
        if section.key not in matched and not any(loss is each for each in matched.values()):
            _assign(matched, section.key, loss)
    return matched


def _assign(matched: dict[KeyPath, nn.Module], key: KeyPath, loss: nn.Module) -> None:
    matched[key] = loss
    for index, entry in enumerate(loss.losses if isinstance(loss, CombinedLoss) else ()):
        _assign(matched, (*key, 'losses', index), entry)


def _similarity(section: LossSection, path: str, loss: nn.Module) -> tuple[int, ...]:
    """Rank a pair by the exact class, BasicSR's attribute names, the stored arguments, and similar names."""
    stored = [(vars(loss).get(name), value) for name, value in section.options.items()]
    agreement = sum(1 if own == given else -1 for own, given in stored if isinstance(own, (int, float, str)))
    usual = LOSS_OPTIONS.get(path.partition('.')[0])
    words = [str(part).removesuffix('_opt') for part in section.key[1:]]
    shared = (len(each) for each in re.split(r'[._]', path) if any(each in word or word in each for word in words))
    is_usual = 0 if usual is None else 1 if section.key == ('train', usual) else -1
    return type(loss) is section.loss_class, is_usual, agreement, max(shared, default=0)
