"""Chooses the settings that follow from the other options of a run. A run that has started keeps its choices.

A model that uses the plugin has them in the dict ``automatic_settings``, which its training states record. Forks that
have another name also use this module, so it does not import BasicSR.
"""

from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any

from dlvr_plugin.core.basicsr_api import get_logger, hash_source
from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.core.stock_functions import stock_hash
from dlvr_plugin.core.typed_values import as_yaml
from dlvr_plugin.core.wrappers import Function, wrap
from dlvr_plugin.method.frames.inputs import MIN_SIZE
from dlvr_plugin.method.frames.random_shift import fitting_shift
from dlvr_plugin.method.paper.bundled_t import TUNED_RATE, is_bundled, tuned_antialiasing_weight
from dlvr_plugin.method.recipes.builtin import SETTINGS
from dlvr_plugin.method.trainer_support.self_training_t import BETAS
from dlvr_plugin.options.yaml_reader import dotted, value_at
from dlvr_plugin.runs.checks.conflicts.setup import PIXEL_LOSSES, Loss, Setup, number
from dlvr_plugin.runs.checks.conflicts.weights import FEATURE_LOSSES, derive_feature_weight
from dlvr_plugin.stored.states import upgrade_automatic_settings
from dlvr_plugin.weights.checkpoint import read_checkpoint

ALL_BUT_RECONSTRUCTION = 'all_but_reconstruction'
_LARGEST_EMA_REMAINDER = 0.05  # the fraction of the initial weights in the final EMA weights


def apply_automatic_settings(model: Any, *, uses_plugin: bool) -> None:
    """Complete ``model.opt`` before the model builds its networks and losses from it."""
    setup = Setup(model.opt, type(model))
    features = [each for each in setup.losses.values() if each.kind in FEATURE_LOSSES]
    if uses_plugin or features:  # a subclass of a feature loss has a name that is not the plugin's
        model.automatic_settings = {}
        if file := setup.path('resume_state'):
            names, state = {each.section['type'] for each in features}, {}
            with suppress(CheckpointError):  # a fork may save its states in another format
                state = read_checkpoint(file)
            model.automatic_settings = upgrade_automatic_settings(state, model.opt, names)
        if setup.is_a('DiscriminativeSpaceModel') and _tune_bundled_t(model, setup):
            setup = Setup(model.opt, type(model))
        _drop_ignored_arguments(features)
        _avoid_second_antialiasing(setup, features)
        _fit_grid_period(model, setup)
        _fit_antialiasing_weight(model, setup)
        _fit_feature_weights(model, setup, features)
        _keep_propagation_frozen(model, setup)
    _warm_up_ema(model, setup)


def choose(model: Any, name: str, value: Any) -> Any:
    """Record and return ``value`` in a new run. In a resumed run, return the recorded value, or None."""
    if (settings := vars(model).get('automatic_settings')) is None:
        return None
    if value and not value_at(model.opt, ('path', 'resume_state')):
        settings[name] = value
    return settings.get(name)


def _set_default(loss: Loss, name: str, value: float | None, reason: str) -> None:
    key = dotted((*loss.key, name))
    if value is None:
        get_logger().info(f'{key} stays {loss.arguments[name]:g}, with which this run has started.')
    else:
        loss.section[name] = value
        get_logger().info(f'{key} defaults to {value:g}, {reason}.')


def _drop_ignored_arguments(features: list[Loss]) -> None:
    """Remove what the check ``ignored_options`` has let pass, because the constructor would reject it."""
    for loss in features:
        for name in loss.idle_defaults:
            loss.section.pop(name, None)


def _has_antialiasing(setup: Setup) -> bool:
    return any(each.kind in ('AntialiasingLoss', 'LearnedPerceptualLoss') for each in setup.losses.values())


def _tune_bundled_t(model: Any, setup: Setup) -> bool:
    """Give the model the tuned defaults of ``DiscriminativeSpaceLoss``. Return True if they apply."""
    train, file = model.opt['train'], setup.path('pretrain_network_t')
    given = train.get('discriminative_opt') or {}
    if not choose(model, 'tunes_bundled_t', bool(file) and is_bundled(file) and given.get('random_shift') != 0):
        return False
    side = number(value_at(setup.opt, ('datasets', 'train', 'gt_size')), 64)
    shift = given.get('random_shift', fitting_shift(int(side), MIN_SIZE))
    matching = {
        k: x for k, x in {'random_shift': shift, 'flips': shift > 0, 'full_scale': True}.items() if k not in given
    }
    model.options = replace(model.options, **matching)
    sections: dict[str, Any] = (
        {} if train.get('optim_t') else {'optim_t': {'type': 'Adam', 'lr': TUNED_RATE, 'betas': [*BETAS]}}
    )
    if 'perceptual_opt' not in train and not _has_antialiasing(setup):
        sections['perceptual_opt'] = {
            'type': 'AntialiasingLoss',
            'loss_weight': tuned_antialiasing_weight(model.options.matching),
        }
    train.update(sections)
    if chosen := sections | ({'discriminative_opt': matching} if matching else {}):
        get_logger().info(
            f'train gets the tuned defaults of the bundled T, which are not in the paper: {as_yaml(chosen)}'
        )
    return True


def _avoid_second_antialiasing(setup: Setup, features: list[Loss]) -> None:
    for loss in features if _has_antialiasing(setup) else ():
        if loss.arguments.get('train_t') and loss.arguments.get('antialiasing_weight', 0) is None:
            _set_default(loss, 'antialiasing_weight', 0.0, 'because another loss sets the weights of these terms')


def _fit_grid_period(model: Any, setup: Setup) -> None:
    scale = number(setup.opt.get('scale'))
    if scale in range(1, MIN_SIZE + 1) and SETTINGS['grid_period'] % scale:
        period = choose(model, 'grid_period', int(scale))
        for loss in setup.losses.values():
            if loss.leaves_default('grid_period') and (not loss.idle_defaults or 'antialiasing_weight' in loss.section):
                _set_default(loss, 'grid_period', period, 'which is the scale')


def _fit_antialiasing_weight(model: Any, setup: Setup) -> None:
    """Scale the penalties, which are made for an L1 loss, to the slope of the run's Huber loss."""
    losses = setup.losses.values()
    if any(each.section['type'] in PIXEL_LOSSES or each.section.get('l1_weight') for each in losses):
        return
    hubers = [each for each in losses if each.kind == 'HuberLoss' and each.arguments.get('reduction') == 'mean']
    slope = sum(setup.weight_of(each) * number(each.arguments.get('delta')) for each in hubers)
    shared = {1, *(setup.outer_weight(each.key) for each in hubers)} - {0}
    for loss in losses if slope > 0 else ():
        # A factor that a CombinedLoss applies only to this loss is already the user's choice of its weight.
        factor = setup.outer_weight(loss.key)
        if loss.kind == 'AntialiasingLoss' and loss.leaves_default('loss_weight') and factor in shared:
            weight = slope / factor if choose(model, 'derives_antialiasing_weight', True) else None
            _set_default(loss, 'loss_weight', weight, "which is HuberLoss's weight times its delta")


def _fit_feature_weights(model: Any, setup: Setup, features: list[Loss]) -> None:
    """Scale the paper's feature losses, which are made for its Huber loss, to the run's pixel losses."""
    derives = choose(model, 'derives_feature_weight', bool(features))
    in_pixel_opt = (each for each in setup.losses.values() if setup.slot_of(each.key) == ('pixel_opt',))
    has_pixel_loss = any(setup.weight_of(x) for x in in_pixel_opt if x.kind not in (*FEATURE_LOSSES, 'CombinedLoss'))
    for loss in features:
        weight, pixels = derive_feature_weight(setup, loss) or (None, [])
        if pixels:
            names = ' and '.join(f'{dotted(each.key)} ({each.section["type"]})' for each in pixels)
            _set_default(loss, 'loss_weight', weight if derives else None, f"for the paper's balance with {names}")
            if not (derives or 0.5 < (weight or 1) < 2):
                get_logger().warning(f"For the paper's balance, set {dotted(loss.key)}.loss_weight: {weight:g}.")
        elif weight and (has_pixel_loss or not setup.has_known_step):
            get_logger().warning(
                f'{dotted(loss.key)}.loss_weight stays 1, because the strength of the pixel loss is unknown. Set it '
                'to 1 if that loss is like HuberLoss, or to 100 if it is like an averaged L1 loss.'
            )


def _keep_propagation_frozen(model: Any, setup: Setup) -> None:
    """Keep the frozen layers of ``BasicVSRHead`` frozen when BasicSR unfreezes all layers at the end of fix_flow."""
    is_head = value_at(setup.opt, ('network_g', 'type')) == 'BasicVSRHead'
    if is_head and choose(model, 'frozen_propagation', bool(setup.train('fix_flow'))):
        given = setup.train('freeze_g') or []
        model.opt['train']['freeze_g'] = [*(given if isinstance(given, list) else [given]), ALL_BUT_RECONSTRUCTION]


def _warm_up_ema(model: Any, setup: Setup) -> None:
    """Raise the decay gradually if the run is too short for it. Longer runs keep BasicSR's average."""
    decay, skipped = number(setup.train('ema_decay'), 0), setup.gan_schedule[0]
    if not 0 < decay < 1 or not setup.train('total_iter'):
        return
    steps = max(setup.iterations - skipped, 0)
    is_slow = decay**steps > _LARGEST_EMA_REMAINDER
    is_stock = hash_source(getattr(model, 'model_ema', None)) == stock_hash('BaseModel.model_ema')
    if choose(model, 'ema_warmup', is_slow and is_stock):
        model.model_ema = wrap(model.model_ema, partial(_average, model, skipped))
        get_logger().info(f'train.ema_decay: the decay rises from 0.1 toward {decay:g}, because the run is short.')
    elif is_slow and steps > 1:
        get_logger().warning(
            f'train.ema_decay is {decay:g}, with which {decay**steps:.0%} of the EMA weights are still the initial '
            f'weights after {steps} generator steps. Unless you extend the run, lower it, or test the weights params.'
        )


def _average(model: Any, skipped: int, original: Function, decay: float, /, *args: Any, **kwargs: Any) -> Any:
    """Limit the decay as TensorFlow's ``ExponentialMovingAverage`` does, which is independent of ``total_iter``."""
    # The generator's scheduler counts its iterations, also after a resume or a rollback.
    if (done := getattr(next(iter(getattr(model, 'schedulers', ())), None), 'last_epoch', None)) is not None:
        done = max(done - skipped, 0)
        decay = min(decay, (1 + done) / (10 + done))
    return original(decay, *args, **kwargs)
