"""The class paths and the attributes in the pickled modules of earlier releases."""

import importlib
import sys
from collections.abc import Sequence
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Any

# A pickle names the module of each class. Add an entry when a class of a loss or a network moves.
# A custom recipe also names its functions, all of which method.recipes.builtin imports.
_MOVED = {
    f'dlvr_plugin.{old}': f'dlvr_plugin.{new}'
    for old, new in {
        'archs.loss_net_arch': 'method.paper.loss_network',
        'archs.temporal_conv': 'method.paper.layers',
        'archs.upsampling': 'archs.layers',
        'archs.zero_preserving_block': 'archs.layers',
        'losses.feature_matching': 'method.paper.feature_matching',
        'losses.matching_losses': 'losses',
        'method._runtime.hidden_state': 'method.trainer_support.hidden_state',
        'method._runtime.input_monitor': 'method.recipes.input_monitor',
        'method._runtime.learning_t': 'method.trainer_support.learning_t',
        'method._runtime.scalar_loss': 'method.trainer_support.scalar_loss',
        'method._runtime.self_training_t': 'method.trainer_support.self_training_t',
        'method.feature_matching': 'method.paper.feature_matching',
        'method.hidden_state': 'method.trainer_support.hidden_state',
        'method.input_monitor': 'method.recipes.input_monitor',
        'method.learned_perceptual_loss': 'method.recipes.learned_perceptual_loss',
        'method.loss_network': 'method.paper.loss_network',
        'method.paper.spatial_block': 'method.paper.layers',
        'method.paper.temporal_conv': 'method.paper.layers',
        'method.plain_loss': 'method.recipes.plain_loss',
        'method.random_shift': 'method.frames.random_shift',
        'method.recipes.antialiasing_terms': 'method.recipes.builtin',
        'method.recipes.backbone': 'method.recipes.backbone_network',
        'method.recipes.bundled_t': 'method.recipes.builtin',
        'method.recipes.choice': 'method.recipes.builtin',
        'method.recipes.excess_penalty': 'method.recipes.builtin',
        'method.recipes.grid_penalty': 'method.recipes.builtin',
        'method.recipes.random_shift': 'method.frames.random_shift',
        'method.recipes.terms': 'method.recipes.builtin',
        'method.recipes.texture_terms': 'method.recipes.builtin',
        'method.scalar_loss': 'method.trainer_support.scalar_loss',
        'method.self_training_t': 'method.trainer_support.self_training_t',
        'method.temporal_conv': 'method.paper.layers',
        'method.texture_network': 'method.recipes.texture_network',
    }.items()
}
_REMOVED_PACKAGES = ('dlvr_plugin.method._runtime',)  # Python imports a module's package before the module
# The attributes that the first release of each class did not have, with the values that keep its behavior.
_ADDED_TO_LEARNED_LOSS = {
    'num_channels': 3,
    'time_dim': 1,
    'reduction': 'mean',
    'recipe': 'pointwise',
    'fidelity_weight': 1.0,
    '_backbone': 'bundled',
    '_custom_recipe': None,
    '_given': (),
}
_ADDED_TO_MATCHING_LOSS = {
    'random_shift': 0,
    'flips': False,
    'defaulted': (),
    'antialiasing_weight': 0.0,
    'full_scale': False,
    'grid_period': 4,
}
_RANDOM_T_WIDTH = 32  # of the first layer in 0.4, which did not record whether T had started from the bundled weights


class _MovedModules(MetaPathFinder, Loader):
    """Resolves the old paths. Users call ``torch.load`` themselves, so a custom unpickler cannot do it."""

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        if name in _REMOVED_PACKAGES:
            return ModuleSpec(name, None, is_package=True)
        return ModuleSpec(name, self) if name in _MOVED else None

    def exec_module(self, module: ModuleType) -> None:
        sys.modules[module.__name__] = importlib.import_module(_MOVED[module.__name__])


def find_moved_classes() -> None:
    """Let ``pickle`` find the classes that have moved to other modules."""
    sys.meta_path.append(_MovedModules())


def upgrade_learned_loss(state: dict[str, Any]) -> dict[str, Any]:
    """Complete the attributes of a ``LearnedPerceptualLoss``. ``_arguments`` may be a plain tuple."""
    state = {**_ADDED_TO_LEARNED_LOSS, **state}
    if 'start' not in state:
        width = state['learner'].net_t.extractor[0].conv.out_channels
        state['start'] = 'random' if width == _RANDOM_T_WIDTH else 'bundled'
    if '_arguments' not in state:
        named = None if state.get('_is_recipe_open') or state.get('_is_backbone_open') else state['recipe']
        state['_arguments'] = named, state['_backbone'], 0, 'random', state['num_channels']
    return state


def upgrade_learner(state: dict[str, Any]) -> dict[str, Any]:
    """Complete the attributes of a ``SelfTrainingT``."""
    return {'is_shared': True, **state}


def upgrade_matching_loss(state: dict[str, Any]) -> dict[str, Any]:
    """Complete the attributes of a ``MatchingLoss``. Up to 0.12, its frozen T was a submodule."""
    frozen = {'net_t': state['_modules'].pop('net_t')} if 'net_t' in state['_modules'] else {}
    return {**_ADDED_TO_MATCHING_LOSS, **state, **frozen}
