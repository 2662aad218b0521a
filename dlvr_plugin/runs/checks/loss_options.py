"""Finds loss options that are valid on their own, but useless or wrong together with the other options of a run.

BasicSR's scripts also use these checks, so the options may be invalid, and BasicSR may be a fork.
"""

import inspect
import math
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.registries import DATASET_REGISTRY, LOSS_REGISTRY, MODEL_REGISTRY, is_of_plugin
from dlvr_plugin.options.yaml_reader import KeyPath, Problem, dotted, typed_sections, value_at

# The factor by which a pixel loss may outweigh one of the plugin's losses. The factor of a mean is visible in the file.
_LARGEST_RATIO = {'sum': 100, 'mean': 10_000}
_PSNR_GRADIENT = 275  # as a multiple of the gradient of L1: 8.7 / RMSE, at 30 dB
_LARGEST_EMA_REMAINDER = 0.05  # the fraction of the initial weights in the final EMA weights
_FROZEN_CONTENT_LOSSES = ('DiscriminativeSpaceLoss', 'ContentMatchingLoss')
_UNKNOWN_CROP = 64  # pixels; a small guess if the dataset has no gt_size
# The section in which each model with a loss network has its own loss, and the keys of its weight with their defaults.
_LOSSES_OF_MODELS = {
    'DiscriminativeSpaceModel': ('discriminative_opt', 'content_weight', 1.0),
    'AdversarialModel': ('adversarial_opt', 'weight', 5e-3),
}
_CLIP_MODELS = ('VideoRecurrentModel', 'VideoRecurrentGANModel', 'FRVSRModel')
_STOCK_MODELS = (
    *_CLIP_MODELS,
    'SRModel',
    'SRGANModel',
    'ESRGANModel',
    'RealESRGANModel',
    'EDVRModel',
    'HiFaceGANModel',
)
_STOCK_SLOTS = ('pixel_opt', 'perceptual_opt', 'ldl_opt', 'warp_opt', 'pingpong_opt')

_Losses = Mapping[KeyPath, tuple[Any, dict[str, Any]]]  # the class and the arguments of each loss section


def warn_of_drowned_losses(opt: Mapping[str, Any]) -> None:
    """Log a warning for each option that makes one of the plugin's losses ineffective."""
    for problem in find_drowned_losses(opt):
        get_logger().warning(f'{dotted(problem.key)} {problem.message}')


def find_drowned_losses(opt: Mapping[str, Any]) -> Iterator[Problem]:
    """Yield a warning for each pixel loss, EMA, warm-up or period that makes training or a loss ineffective."""
    losses = dict(_losses_in(opt))
    victims = list(_plugin_weights(opt, losses))
    yield from _find_slow_schedules(opt)
    yield from _find_wrong_periods(opt, losses)
    if any(weight and not _is_pixel_term(key, losses) for key, _, weight in victims):
        yield from _find_long_warmup(opt)
    for key, section in typed_sections({'train': opt.get('train')}):
        arguments = losses[key][1] if key in losses else section  # some forks do not register their losses
        is_psnr, reduction = 'psnr' in section['type'].lower(), str(arguments.get('reduction'))
        if not is_psnr and reduction not in _LARGEST_RATIO:
            continue
        weight, count = _number(arguments.get('loss_weight')), _values_per_batch(opt) if reduction == 'sum' else 1
        factor = _outer_weight(opt, key)
        shown = f'{weight:g}' if factor == 1 else f'{weight:g}, which CombinedLoss multiplies by {factor:g}'
        limit = _LARGEST_RATIO['sum'] / _PSNR_GRADIENT if is_psnr else _LARGEST_RATIO[reduction]
        names = [name for _, name, each in victims if 0 < each * limit < factor * weight * count]
        if not names:
            continue
        effect = f'{" and ".join(names)} will have almost no effect'
        if is_psnr:
            name = 'type'
            message = (
                f'is {section["type"]}, whose gradient is about {_PSNR_GRADIENT} times as large as an L1 gradient, so '
                f'{effect}. Use type: L1Loss with a loss_weight of 1.'
            )
        elif reduction == 'sum':
            name = 'reduction'
            frozen = _weight_of_frozen_t(victims, losses) if section['type'] == 'HuberLoss' else 0
            advised = frozen / factor if frozen else 1
            message = (
                f'is sum, so this loss adds up about {count:,} values with loss_weight {shown}. The losses of the '
                f'plugin are means, so {effect}. Set reduction: mean and a loss_weight of about {advised:g}.'
            )
        else:
            name, message = 'loss_weight', f'is {shown}, so {effect}. Give the losses weights of a similar size.'
        yield Problem((*key, name), message, is_harmless=True)


def _weight_of_frozen_t(weights: Sequence[tuple[KeyPath, str, float]], losses: _Losses) -> float:
    """Return the weight of the content loss with a frozen T, or 0 if the run has none."""
    frozen = {key for key, (loss, _) in losses.items() if loss.__name__ in _FROZEN_CONTENT_LOSSES}
    return sum(weight for key, _, weight in weights if key in frozen)


def outermost_loss(opt: Mapping[str, Any], key: KeyPath) -> KeyPath:
    """Return the key of the loss that the model builds: the outermost ``CombinedLoss`` around ``key``, or ``key``."""
    return outermost_loss(opt, key[:-2]) if _is_combined(opt, key) else key


def _is_combined(opt: Mapping[str, Any], key: KeyPath) -> bool:
    """Return True if a key is an entry of a ``CombinedLoss``."""
    loss = _registered(LOSS_REGISTRY, value_at(opt, (*key[:-2], 'type')))
    return key[-2:-1] == ('losses',) and isinstance(key[-1], int) and _is_sum(loss)


def _is_sum(loss: Any) -> bool:
    """Return True for ``CombinedLoss`` and its subclasses, but not for a fork's class of that name."""
    return any(is_of_plugin(each) and each.__name__ == 'CombinedLoss' for each in getattr(loss, '__mro__', ()))


def _outer_weight(opt: Mapping[str, Any], key: KeyPath) -> float:
    """Return the product of the weights that each enclosing ``CombinedLoss`` applies to a loss."""
    if not _is_combined(opt, key):
        return 1.0
    outer = key[:-2]
    weights = (value_at(opt, (*outer, *each)) for each in (('loss_weight',), ('weights', key[-1])))
    return math.prod(map(_number, weights)) * _outer_weight(opt, outer)


def _is_pixel_term(key: KeyPath, losses: _Losses) -> bool:
    """Return True for the loss in ``pixel_opt``. If that is a sum, only its ``HuberLoss`` is a pixel term."""
    return key[1] == 'pixel_opt' and ('losses' not in key or losses[key][0].__name__ == 'HuberLoss')


def find_wrong_weights(opt: Mapping[str, Any]) -> Iterator[Problem]:
    """Yield an error for each ``CombinedLoss`` whose weights and losses differ in number. The types must be valid."""
    for key, (loss, arguments) in _losses_in(opt):
        entries, weights = arguments.get('losses'), arguments.get('weights')
        if _is_sum(loss) and isinstance(entries, list) and isinstance(weights, list) and len(weights) != len(entries):
            yield Problem((*key, 'weights'), f'must have as many entries as losses ({len(entries)}), got {weights}.')


def _find_wrong_periods(opt: Mapping[str, Any], losses: _Losses) -> Iterator[Problem]:
    scale = max(_number(opt.get('scale')), 1)
    for key, (loss, arguments) in losses.items():
        period = _number(arguments.get('grid_period'), scale)
        is_used = any(_number(arguments.get(name), 0) for name in ('grid_weight', 'alias_weight'))
        if _is_plugin_loss(loss) and is_used and period % scale:
            message = (
                f'is {period:g}, which is not a multiple of the scale, so the penalties miss most of the patterns that '
                f'upsampling causes. Set grid_period: {scale:g}.'
            )
            yield Problem((*key, 'grid_period'), message, is_harmless=True)


def _find_slow_schedules(opt: Mapping[str, Any]) -> Iterator[Problem]:
    """Yield a warning if the EMA weights or the learning rate cannot catch up before the run ends."""
    names = 'total_iter', 'init_t_iters', 'ema_decay', 'warmup_iter'
    total, only_t, decay, warmup = (_number(value_at(opt, ('train', name)), 0) for name in names)
    if (steps := int(total - only_t)) <= bool(only_t):  # a run that trains T may end with one generator step
        return
    if 0 < decay < 1 and decay**steps > _LARGEST_EMA_REMAINDER:
        message = (
            f'is {decay:g}, so after {steps} generator steps, {decay**steps:.0%} of the EMA weights are still the '
            f'initial weights. Set it to {fitting_ema_decay(steps):g}, or train for longer.'
        )
        yield Problem(('train', 'ema_decay'), message, is_harmless=True)
    if warmup > max(steps / 2, 1):
        message = f'is {warmup:.0f}, which is over half of the {steps} generator steps. Set it to {steps // 10 or -1}.'
        yield Problem(('train', 'warmup_iter'), message, is_harmless=True)


def fitting_ema_decay(steps: int) -> float:
    """Return the decay that averages about the last twentieth of a run.

    >>> fitting_ema_decay(200), fitting_ema_decay(10)
    (0.9, 0)
    """
    return max(round(1 - 20 / steps, len(str(steps))), 0)


def _find_long_warmup(opt: Mapping[str, Any]) -> Iterator[Problem]:
    """Yield a warning if a fine-tuning run has kept the warm-up of BasicSR's EDVR files, and ends before it does."""
    frozen, total = (_number(value_at(opt, ('train', name)), 0) for name in ('tsa_iter', 'total_iter'))
    if frozen > total > 0:
        message = (
            f'is {frozen:.0f}, but the run ends after {total:.0f} iterations, so only the fusion layers are trained. '
            'To fine-tune the whole network, set tsa_iter: ~.'
        )
        yield Problem(('train', 'tsa_iter'), message, is_harmless=True)


def find_loop_arguments(opt: Mapping[str, Any]) -> Iterator[Problem]:
    """Yield an error for each loss argument that is meant for custom training loops, if the model is a stock model."""
    model = _host_model(opt)
    # A subclass may wrap its losses or call them in its own way.
    methods = [getattr(model, name, None) for name in ('init_training_settings', 'optimize_parameters')]
    owners = [getattr(each, '__qualname__', '').partition('.')[0] for each in methods]
    if not set(owners) <= set(_STOCK_MODELS):
        return
    dataset = _registered(DATASET_REGISTRY, value_at(opt, ('datasets', 'train', 'type')))
    is_stock_data = is_of_plugin(dataset) or str(getattr(dataset, '__module__', '')).startswith('basicsr.')
    passes_clips = is_stock_data and owners[1] in ('VideoRecurrentModel', 'FRVSRModel')
    for key, (loss, arguments) in _losses_in(opt):
        if dotted(outermost_loss(opt, key)[1:]) not in _STOCK_SLOTS:
            continue
        is_known = _is_plugin_loss(loss) or loss.__module__.startswith('basicsr.')  # others may reduce by themselves
        if arguments.get('reduction') == 'none' and is_known:
            message = f'must be mean, got none, because {model.__name__} requires a scalar loss. Remove reduction.'
            yield Problem((*key, 'reduction'), message)
        if arguments.get('time_dim') == 2 and passes_clips and _is_plugin_loss(loss):
            message = f'must be 1, got 2, because {model.__name__} passes clips as (B, T, C, H, W). Remove time_dim.'
            yield Problem((*key, 'time_dim'), message)


def _losses_in(opt: Mapping[str, Any]) -> Iterator[tuple[KeyPath, tuple[Any, dict[str, Any]]]]:
    """Yield the key of each loss section, with the class and its arguments, including the defaults."""
    for key, section in typed_sections({'train': opt.get('train')}):
        if (loss := _registered(LOSS_REGISTRY, section['type'])) is not None:
            defaults = {name: each.default for name, each in inspect.signature(loss).parameters.items()}
            yield key, (loss, {**defaults, **section})


def _plugin_weights(opt: Mapping[str, Any], losses: _Losses) -> Iterator[tuple[KeyPath, str, float]]:
    """Yield the key and name of each mean-scaled loss of the plugin, and its weight as a multiple of the default."""
    for key, (loss, arguments) in losses.items():
        if _is_plugin_loss(loss) and not _is_sum(loss) and arguments.get('reduction') != 'sum':
            weight = _number(arguments.get('loss_weight')) * _matching_weight(arguments, 'content_weight', 1.0)
            yield key, f'{dotted(key)} ({loss.__name__})', weight * _outer_weight(opt, key)
    for base in getattr(_registered(MODEL_REGISTRY, opt.get('model_type')), '__mro__', ()):
        if base.__name__ in _LOSSES_OF_MODELS:
            name, option, default = _LOSSES_OF_MODELS[base.__name__]
            section = value_at(opt, ('train', name))
            weight = _matching_weight(section if isinstance(section, Mapping) else {}, option, default)
            yield ('train', name), f'train.{name}', weight


def _matching_weight(section: Mapping[str, Any], key: str, default: float) -> float:
    """Return a weight as a multiple of its default. Without a content loss, the relation weight counts."""
    weight = _number(section.get(key), default) / default
    return weight or (_number(section.get('relation_weight')) if key == 'content_weight' else 0)


def _values_per_batch(opt: Mapping[str, Any]) -> int:
    """Estimate the number of values in the generator's RGB output on one GPU."""
    size, batch, frames = (
        value_at(opt, ('datasets', 'train', name)) for name in ('gt_size', 'batch_size_per_gpu', 'num_frame')
    )
    bases = {each.__name__ for each in getattr(_host_model(opt), '__mro__', ())}
    has_clips = opt.get('generator_type') == 'recurrent' or bases.intersection(_CLIP_MODELS)
    num_frames = max(_number(frames), 1) if has_clips else 1
    return int(_number(batch) * num_frames * 3 * _number(size or opt.get('gt_size'), _UNKNOWN_CROP) ** 2)


def _host_model(opt: Mapping[str, Any]) -> Any:
    return _registered(MODEL_REGISTRY, opt.get('host_model') or opt.get('model_type'))


def _registered(registry: Any, name: Any) -> Any:
    """Return a registered class, or None. Like BasicSR, also try the name with the suffix ``_basicsr``."""
    return next((registry.get(each) for each in (str(name), f'{name}_basicsr') if each in registry), None)


def _is_plugin_loss(loss: Any) -> bool:
    return any(map(is_of_plugin, getattr(loss, '__mro__', ())))


def _number(value: Any, default: float = 1.0) -> float:
    """Return a number of an ordinary size, or the default. Other checks report invalid values."""
    with suppress(TypeError, ValueError, OverflowError):
        if abs(number := float(value)) < 1e30:  # YAML reads 1e-4 as a string
            return number
    return default
