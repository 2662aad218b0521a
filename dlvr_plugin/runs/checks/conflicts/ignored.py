"""Finds the options that another option switches off, and those that require another option.

An option at its default asks for nothing, and a weight of 0 is an ablation. Neither is reported. The constructors of
the losses and networks reject the combinations that are wrong in any training loop.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from dlvr_plugin.method.recipes.builtin import RECIPES, SETTINGS, RecipeArguments, choose_recipe
from dlvr_plugin.options.yaml_reader import KeyPath, Problem, value_at
from dlvr_plugin.runs.checks.conflicts.setup import Setup, is_own, number

_OF_NEIGHBORS = {'relation_weight': 1.0, 'relation_distance': 'elementwise', 'fake': 'mixed'}  # with their defaults
_OF_GRID = {name: SETTINGS[name] for name in ('grid_weight', 'alias_weight')}


def find_ignored_options(setup: Setup) -> Iterator[Problem]:
    """Yield a problem for each explicit option of a loss, a model or a network that cannot take effect."""
    for key, loss in setup.losses.items():
        yield from _ignored(key, loss.section, loss.idle_defaults, 'T is frozen', 'set train_t: true')
        if not is_own(loss.cls):  # a subclass may use the argument itself
            continue
        section = loss.section
        if section.get('radius') == 0:
            yield from _ignored(key, section, _OF_NEIGHBORS, 'radius is 0', 'raise radius')
        if section.get('grid_period') == 1:
            yield from _ignored(key, section, _OF_GRID, 'grid_period is 1', 'remove grid_period')
        if section.get('train_t') and section.get('network_t') and not section.get('path'):
            yield from _ignored(key, section, {'param_key': 'params'}, 'T starts untrained', 'set path')
    for name in ('discriminative_opt', 'adversarial_opt') if setup.bases and is_own(setup.bases[0]) else ():
        if setup.train(name, 'radius') == 0:
            yield from _ignored(('train', name), setup.train(name), _OF_NEIGHBORS, 'radius is 0', 'raise radius')
    batch, network = value_at(setup.opt, ('datasets', 'train', 'batch_size_per_gpu')), setup.opt.get('network_g')
    if batch == 1 and isinstance(network, Mapping) and network.get('type') == 'SteadyNet':
        cause = 'it skips the first sample of a batch, and batch_size_per_gpu is 1'
        yield from _ignored(('network_g',), network, {'burn_in': 0}, cause, 'raise the batch size')
    yield from _find_options_of_stock_models(setup)


def find_ignored_by_recipe(setup: Setup) -> Iterator[Problem]:
    """Yield an error for each option of a term that the recipe lacks or skips. A loaded state may change the recipe."""
    for key, loss in setup.losses.items():
        if loss.kind != 'LearnedPerceptualLoss' or not is_own(loss.cls):
            continue
        given = loss.arguments
        deepest = max(map(number, given['layers']), default=0) if isinstance(given['layers'], list) else 0
        arguments = given['recipe'], given['backbone'], int(deepest), given['start'], given['num_channels']
        recipe = RECIPES.get(str(choose_recipe(RecipeArguments(*arguments))))
        if recipe and 'alias' not in recipe.terms:
            cause, defaults = f'the {recipe.name} recipe has no such term', {'alias_weight': SETTINGS['alias_weight']}
            yield from _ignored(key, loss.section, defaults, cause, 'choose another recipe')
        if recipe and given['radius'] and 0 < number(given['relation_weight']) <= (least := recipe.negligible_relation):
            cause = f'the {recipe.name} recipe skips the relation loss for weights up to {least:g}'
            defaults = {'relation_weight': 1.0, 'radius': 1}
            yield from _ignored(key, loss.section, defaults, cause, f'set relation_weight above {least:g}')


def _ignored(
    key: KeyPath, section: Mapping[str, Any], defaults: Mapping[str, Any], cause: str, fix: str
) -> Iterator[Problem]:
    for name, default in defaults.items():
        if ((value := section.get(name)) or value is False) and value != default:
            message = f'is {value}, but has no effect, because {cause}. Remove it, or {fix}.'
            yield Problem((*key, name), message, check='ignored_options')


def _find_options_of_stock_models(setup: Setup) -> Iterator[Problem]:
    if setup.train('ldl_opt') and setup.is_a('RealESRGANModel'):
        if not number(setup.train('ema_decay'), 0) > 0:
            message = 'requires EMA weights, but ema_decay is not set or 0. Set ema_decay: 0.999, or remove ldl_opt.'
            yield setup.mistake(('train', 'ldl_opt'), message, None)
    elif setup.train('ldl_opt') and setup.has_known_step:
        message = 'has no effect, because only RealESRGANModel applies it. Remove it, or use that model.'
        yield Problem(('train', 'ldl_opt'), message, check='ignored_options')
    if setup.is_a('VideoRecurrentGANModel') and setup.has_known_step:
        fix_flow, rate = setup.train('fix_flow'), setup.train('lr_flow')
        if fix_flow and rate is None:
            message = f'is {fix_flow}, which requires lr_flow. Set the learning rate of the flow network in lr_flow.'
            yield Problem(('train', 'fix_flow'), message)
        elif not fix_flow and rate and number(rate) != number(setup.train('optim_g', 'lr')):
            message = f'is {rate}, but has no effect without fix_flow. Remove it, or set fix_flow: 2.'
            yield Problem(('train', 'lr_flow'), message, check='ignored_options')
