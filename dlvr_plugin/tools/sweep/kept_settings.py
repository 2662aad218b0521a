"""Keeps the settings with which a sweep has started, if the included option files have since replaced them."""

from collections.abc import Mapping, Sequence
from inspect import signature
from typing import Any

from dlvr_plugin.clips.clip_folders import log_once
from dlvr_plugin.method.paper.loss_network import LossNetT
from dlvr_plugin.options.problems import value_at
from dlvr_plugin.tools.sweep.option_changes import ChangedOptions
from dlvr_plugin.tools.sweep.sweep_folder import FILE_NAME, Sweep
from dlvr_plugin.weights.training_state import states_in

# The values of train.ema_decay that the included files had up to version 0.9, each with its replacements.
_REPLACED_DECAYS = {0.998: (0.9, 0.92, 0.933, 0.96, 0.9857), 0.99: (0.846, 0.867, 0.9), 0.98: (0.2,)}
_DECAY, _COLOR = ('train', 'ema_decay'), ('network_t', 'color_init_scale')
_TYPE, _SHIFT = ('network_t', 'type'), ('train', 'discriminative_opt', 'random_shift')
_REPLACED_SHIFT = 16  # of the base file of the paper's tables, up to version 0.10
_SECTIONS_OF_T = ('discriminative_opt', 'adversarial_opt')


def with_color(options: Mapping[str, Any]) -> dict[str, Any]:
    """Return a run's options with ``color_init_scale``. Only sweeps up to version 0.11 omit it, whose default was 1."""
    if value_at(options, _TYPE) != 'LossNetT':
        return dict(options)
    return {**options, 'network_t': {**options['network_t'], _COLOR[1]: options['network_t'].get(_COLOR[1], 1.0)}}


class KeptSettings:
    """Restores earlier settings in the runs of a sweep. It changes nothing unless a run has a checkpoint.

    Args:
        recorded: The sweep as its folder records it, or None for a new sweep.
    """

    def __init__(self, recorded: Sweep | None) -> None:
        self._runs: list[tuple[str, Mapping[str, Any]]] = []
        self._place = str(recorded.folder / FILE_NAME) if recorded else ''
        if recorded and any(states_in(recorded.experiment_folder(x) / 'training_states') for _, x in recorded.runs()):
            self._runs = [(case.name, run.options) for case, run in recorded.runs() if run.trains]

    def keep_decay(self, case: str, training: ChangedOptions) -> None:
        """Restore the EMA decay in the final options of a run."""
        recorded, new = [value_at(options, _DECAY) for options in self._options_of(case)], training.find(_DECAY)
        old = next((each for each, faster in _REPLACED_DECAYS.items() if each in recorded and new in faster), None)
        if old and new not in recorded:
            training.set(_DECAY, old, self._place)
            log_once(
                f'{case}: keeping train.ema_decay: {old}, with which this sweep has started, so that its runs stay '
                f'comparable. To use {new}, rename the sweep.'
            )

    def keep_loss_network(self, case: str, base: ChangedOptions) -> None:
        """Restore T's initialization, batch statistics and shift in a base file, before the sweep's overrides.

        The included files changed these settings together, so a run without ``color_init_scale`` predates the change.
        A recorded case keeps its own settings, and a new case gets those of the sweep's first run with T.
        """
        with_t = [(name, each) for name, each in self._runs if value_at(each, _TYPE) == 'LossNetT']
        earlier = [each for _, each in with_t if value_at(each, _COLOR) is None]
        if not earlier or base.find(_COLOR) is None:
            return
        is_new = all(name != case for name, _ in self._runs)
        recorded = with_t[0][1] if is_new else self._options_of(case)[0]
        if is_new and recorded not in earlier:
            return
        kept = []
        if value_at(recorded, _COLOR) is None:
            base.remove(_COLOR)
            kept.append("T's earlier initialization")
        # A new case must not inherit the first run's override, so it asks all earlier runs.
        asked = earlier if is_new else [recorded]
        for key in (('train', section, 'bn_statistics') for section in _SECTIONS_OF_T):
            if base.find(key) == 'per_sequence' and any(value_at(each, key) != 'per_sequence' for each in asked):
                base.set(key, 'joint', self._place)
                kept.append('bn_statistics: joint')
        if base.find(_SHIFT) == 0 and {value_at(each, _SHIFT) for each in asked} - {None} == {_REPLACED_SHIFT}:
            base.set(_SHIFT, _REPLACED_SHIFT, self._place)
            kept.append(f'random_shift: {_REPLACED_SHIFT}')
        if not kept:
            return
        log_once(
            f'Keeping {" and ".join(kept)}, with which this sweep has started, so that its runs stay comparable. To '
            'use the settings of the base file, rename the sweep.'
        )

    def pin_color(self, case: str, training: ChangedOptions) -> None:
        """Write T's default initialization into a run's final options, unless the sweep predates that default."""
        if training.find(_TYPE) == 'LossNetT' and training.find(_COLOR) is None:
            recorded = [each for each in self._options_of(case) if value_at(each, _TYPE) == 'LossNetT']
            if all(value_at(each, _COLOR) is not None for each in recorded):
                training.set(_COLOR, signature(LossNetT).parameters[_COLOR[1]].default, self._place)

    def _options_of(self, case: str) -> Sequence[Mapping[str, Any]]:
        """Return the recorded options of a case's runs, or of all runs if the case is new."""
        return [options for name, options in self._runs if name == case] or [options for _, options in self._runs]
