"""Keeps the defaults with which a run's losses have started, and reports a frozen T that has changed since then."""

from collections.abc import Iterator, Mapping
from typing import Any

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.typed_values import as_yaml
from dlvr_plugin.stored.options import WHERE_TO_FIND_T
from dlvr_plugin.stored.states import UNKNOWN_SETTINGS, upgrade_loss_settings
from dlvr_plugin.weights.held_losses import modules_of, option_of

_DIGEST = 'frozen_t'


def _holders(model: Any) -> Iterator[tuple[str, Any]]:
    return ((path, each) for path, each in (('', model), *modules_of(model)) if hasattr(type(each), 'keep_setting'))


def loss_settings_of(model: Any) -> dict[str, dict[str, Any]]:
    """Return the ``loss_settings`` entry of a training state."""
    return {
        path: {**each.default_settings(), _DIGEST: getattr(each, 'frozen_digest', None)}
        for path, each in _holders(model)
    }


def read_loss_settings(model: Any, state: Mapping[str, Any]) -> dict[str, dict[str, Any]]:
    """Return the settings of a training state by the path of their loss."""
    return upgrade_loss_settings(state, _holders(model))


def keep_loss_settings(model: Any, saved: Mapping[str, Mapping[str, Any]]) -> None:
    """Apply the result of ``read_loss_settings`` to the settings that the options leave to their defaults."""
    logger = get_logger()
    for path, holder in _holders(model):
        option, settings = option_of(path) or 'train.discriminative_opt', saved.get(path, {})
        digest = getattr(holder, 'frozen_digest', None)
        if digest and path not in saved:
            logger.warning(
                f'The training state does not record the settings of {option}, so it uses the current defaults. '
                + UNKNOWN_SETTINGS
            )
        for name, default in holder.default_settings().items():
            if settings.get(name, default) != default and holder.keep_setting(name, settings[name]):
                logger.info(
                    f'{option} keeps {name}: {as_yaml(settings[name])}, with which this run has started. To change '
                    'it, set that option.'
                )
        if digest and settings.get(_DIGEST, digest) != digest:
            now = 'the bundled T' if holder.has_bundled_t else 'its checkpoint'
            fix = f'its file. {WHERE_TO_FIND_T}' if settings[_DIGEST] else 'the training state.'
            logger.warning(
                f'{option} continues with another loss network T, because {now} differs from the T that this run has '
                f'used so far. To keep that T, set path to {fix}'
            )
