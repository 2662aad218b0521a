"""The settings of the losses in training states up to 0.11, which do not record them."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

UNKNOWN_SETTINGS = (
    'If this run has used the loss in version 0.11 or earlier, its defaults were random_shift: 0, flips: false and '
    'another bundled T. The changelog shows how to keep them.'
)
"""The advice for a state that records neither the settings nor the options."""

_DEFAULTS = {'random_shift': 0, 'flips': False}
_NUM_LAYERS = 4


def upgrade_loss_settings(state: Mapping[str, Any], holders: Iterable[tuple[str, Any]]) -> dict[str, dict[str, Any]]:
    """Return the ``loss_settings`` entry of a training state. ``holders`` has the losses by path, and the model."""
    if 'loss_settings' in state:
        return dict(state['loss_settings'])
    found: dict[str, dict[str, Any]] = {}
    options = state.get('options') or {}
    for path, holder in holders:
        names = {each.__name__ for each in type(holder).__mro__}
        sections = [each for each in _sections_in(options) if str(each.get('type', each.get('model_type'))) in names]
        if not sections:  # the loss may have been added for the rest of the run
            continue
        found[path] = {name: value for name, value in _DEFAULTS.items() if name not in sections[0]}
        has_counted_layers = not path and 'num_feat' in (options.get('network_t') or {})
        layers = holder.default_settings().get('layers')
        if layers and not (has_counted_layers or sections[0].get('layers')):
            found[path]['layers'] = layers[:_NUM_LAYERS]
        if getattr(holder, 'has_bundled_t', False):
            found[path]['frozen_t'] = 'earlier'
    return found


def _sections_in(section: Any) -> Iterator[Mapping[str, Any]]:
    if isinstance(section, Mapping):
        yield section
        section = list(section.values())
    for each in section if isinstance(section, list) else ():
        yield from _sections_in(each)
