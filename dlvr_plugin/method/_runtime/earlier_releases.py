"""Keeps the pickles and the arguments of earlier releases working with ``LearnedPerceptualLoss``."""

from collections.abc import Collection
from typing import Any

from dlvr_plugin.method._runtime.input_monitor import InputMonitor
from dlvr_plugin.method.recipes import builtin
from dlvr_plugin.method.recipes.choice import RecipeArguments

# The attributes that releases after 0.4 have added, with the values that keep the earlier behavior.
_ADDED_ATTRIBUTES = {
    'num_channels': 3,
    'time_dim': 1,
    'reduction': 'mean',
    'recipe': 'pointwise',
    'fidelity_weight': 1.0,
    '_backbone': 'bundled',
    '_custom_recipe': None,
    '_given': (),
}


def complete_pickled_state(state: dict[str, Any]) -> dict[str, Any]:
    """Return the attributes of a pickled loss, including those that its release did not have."""
    state = {**_ADDED_ATTRIBUTES, '_monitor': InputMonitor(), **state}
    if 'start' not in state:
        width = state['learner'].net_t.extractor[0].conv.out_channels
        state['start'] = 'random' if width == builtin.RANDOM_T_CHANNELS[0] else 'bundled'
    if '_arguments' not in state:
        named = None if state.get('_is_recipe_open') or state.get('_is_backbone_open') else state['recipe']
        state['_arguments'] = RecipeArguments(named, state['_backbone'], num_channels=state['num_channels'])
    return state


def report_changed_default(
    monitor: InputMonitor, arguments: RecipeArguments, recipe: str, given: Collection[str]
) -> None:
    """Log once that ``given`` arguments, which were tuned for the default recipe of 0.6, now apply to another one."""
    is_default = arguments.recipe is None and recipe == builtin.ANTIALIASED.name
    if is_default and (names := [name for name in ('fidelity_weight', 'excess_weight') if name in given]):
        monitor.log(
            'default',
            f'applies {" and ".join(names)} to the antialiased recipe. For the results of version 0.6, set '
            "recipe='backbone'. To hide this message, set recipe='antialiased'.",
        )
