"""Derives the weight of the paper's feature losses, and finds the options with which a loss has little effect."""

from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from dlvr_plugin.options.yaml_reader import Problem, dotted, value_at
from dlvr_plugin.runs.checks.conflicts.setup import PIXEL_LOSSES, Loss, Setup, number

# The factor by which a pixel loss may outweigh one of the plugin's losses. The factor of a mean is visible in the file.
_LARGEST_RATIO = {'sum': 100, 'mean': 10_000}
# Gradients as multiples of the gradient of L1, at 30 dB: 8.7 / RMSE and 2 * RMSE.
_PSNR_GRADIENT, _MSE_GRADIENT = 275, 0.06
_GAN_WEIGHT = 0.008  # beside a learned loss of weight 1. Real-ESRGAN has 0.1 beside a VGG loss
_FROZEN_CONTENT_LOSSES = ('DiscriminativeSpaceLoss', 'ContentMatchingLoss')
FEATURE_LOSSES = (*_FROZEN_CONTENT_LOSSES, 'RelationMatchingLoss')
_HUBER_DISTANCES = (*FEATURE_LOSSES, 'HuberLoss', 'DiscriminativeSpaceModel')
_L1_LOSSES = ('L1Loss', 'CharbonnierLoss')
_GRADIENTS = {**dict.fromkeys(_L1_LOSSES, 1.0), 'MSELoss': _MSE_GRADIENT}
_PAPER_DELTA = 0.01
_WEAK_RATIO = 50  # from this ratio of the gradients, the paper's losses leave little effect
_UNKNOWN_CROP = 64  # pixels; a small guess if the dataset has no gt_size
# The section in which each model with a loss network has its own loss, and the keys of its weight with their defaults.
_LOSSES_OF_MODELS = {
    'DiscriminativeSpaceModel': ('discriminative_opt', 'content_weight', 1.0),
    'AdversarialModel': ('adversarial_opt', 'weight', 5e-3),
}


class _Term(NamedTuple):
    """A loss of the plugin that is a mean."""

    name: str
    kind: str
    weight: float  # as a multiple of the default
    delta: float  # of the paper's feature losses, which limits their gradient. It is 0 for other losses
    is_derived: bool = False


def derive_feature_weight(setup: Setup, loss: Loss) -> tuple[float, list[Loss]] | None:
    """Return the ``loss_weight`` that gives a feature loss the paper's balance, and the pixel losses that it follows.

    The weight is 1 if no pixel loss is known. Return None for other losses, and if the user has chosen a weight.
    """
    has_default = loss.leaves_default('loss_weight') and _matching_weight(loss.arguments, 'content_weight', 1.0) == 1
    delta = number(loss.arguments.get('delta'), _PAPER_DELTA)
    if loss.kind not in FEATURE_LOSSES or not has_default or delta <= 0:
        return None
    slopes = {key: slope for key, each in setup.losses.items() if (slope := _slope(setup, each, loss, delta)) > 0}
    near = [key for key in slopes if _is_beside(setup, setup.losses[key], loss)]
    keys = near if near or setup.train('pixel_opt') else [*slopes]  # a custom model may have another name for it
    # A factor that a CombinedLoss applies only to this loss is already the user's choice of its weight.
    sums = (each for each in setup.losses.values() if any(key[:-2][: len(each.key)] == each.key for key in keys))
    shared = {1, *map(setup.outer_weight, keys), *map(setup.weight_of, sums)} - {0}
    if (factor := setup.outer_weight(loss.key)) not in shared:
        return None
    return sum(slopes[key] for key in keys) / delta / factor or 1.0, [setup.losses[key] for key in keys]


def _slope(setup: Setup, pixel: Loss, loss: Loss, delta: float) -> float:
    """Return a pixel loss's gradient as a multiple of the gradient of an averaged L1 loss, or 0 if it is unknown."""
    slope = _GRADIENTS.get(pixel.section['type'], 0)
    if pixel.kind == 'AntialiasingLoss':  # it can replace L1Loss
        slope = number(pixel.arguments.get('l1_weight'), 0)
    if pixel.kind == 'HuberLoss':  # the paper adds its Huber losses one to one. A large delta gives half the MSE
        own = number(pixel.arguments.get('delta'), _PAPER_DELTA)
        slope = delta if own in (_PAPER_DELTA, delta) else min(own, _MSE_GRADIENT / 2)
    if pixel.arguments.get('reduction') == 'sum':
        has_frames = number(value_at(setup.opt, ('datasets', 'train', 'num_frame'))) > 1
        is_countable = setup.has_known_step or _has_clips(setup) or not has_frames  # a custom step may restore all
        slope *= _values_per_batch(setup, unknown_crop=0) if is_countable and _is_beside(setup, pixel, loss) else 0
    return slope * setup.weight_of(pixel)


def _is_beside(setup: Setup, pixel: Loss, loss: Loss) -> bool:
    return _is_on_frames(setup, pixel) or setup.slot_of(pixel.key) == setup.slot_of(loss.key)


def find_wrong_balance(setup: Setup) -> Iterator[Problem]:
    """Yield a problem for each weight, reduction or period that makes one of the plugin's losses ineffective."""
    terms = list(_terms_of(setup))
    for loss in setup.losses.values():
        yield from [*_find_outweighed(setup, loss, terms)] or _find_weak_beside_l1(setup, loss, terms)
        yield from _find_wrong_period(setup, loss)
        entries, weights = loss.arguments.get('losses'), loss.arguments.get('weights')
        has_lists = loss.kind == 'CombinedLoss' and isinstance(entries, list) and isinstance(weights, list)
        if has_lists and len(loss.arguments['weights']) != (count := len(loss.arguments['losses'])):
            yield Problem((*loss.key, 'weights'), f'must have as many entries as losses ({count}), got {weights}.')
    yield from _find_gan_weight_of_vgg(setup, terms)


def _find_outweighed(setup: Setup, loss: Loss, terms: list[_Term]) -> Iterator[Problem]:
    kind, reduction = loss.section['type'], str(loss.arguments.get('reduction'))
    is_psnr = 'psnr' in kind.lower()  # some forks do not register their losses
    if not is_psnr and reduction not in _LARGEST_RATIO:
        return
    is_visible = not is_psnr and reduction == 'mean'
    count = _values_per_batch(setup) if reduction == 'sum' else 1
    strength = setup.weight_of(loss) * count * (_PSNR_GRADIENT if is_psnr else 1)
    limit = _LARGEST_RATIO['mean' if is_visible else 'sum']
    if not (weak := [each for each in terms if 0 < each.weight * limit < strength]):
        return
    # A custom loss may sum over the samples only, or be unrelated to PSNRLoss.
    names = {kind, *(each.__name__ for each in getattr(loss.cls, '__mro__', ()))}
    is_familiar = 'PSNRLoss' in names if is_psnr else bool(not loss.cls or loss.kind or names & {*PIXEL_LOSSES})
    is_certain = _is_on_frames(setup, loss) and is_familiar and not is_visible
    is_certain &= any(strength * _gradient(loss, each) > limit * max(each.weight, 1) for each in weak)
    effect = f'{" and ".join(each.name for each in weak)} {"would" if is_certain else "may"} have almost no effect'
    weight, factor = number(loss.arguments.get('loss_weight')), setup.outer_weight(loss.key)
    shown = f'{weight:g}' if factor == 1 else f'{weight:g}, which CombinedLoss multiplies by {factor:g}'
    if is_psnr:
        name = 'type'
        message = (
            f'is {kind}, whose gradient is about {_PSNR_GRADIENT} times as large as an L1 gradient, so {effect}. Use '
            'type: L1Loss with a loss_weight of 1.'
        )
    elif reduction == 'sum':
        name = 'reduction'
        frozen = sum(each.weight for each in weak if each.kind in _FROZEN_CONTENT_LOSSES and kind == 'HuberLoss')
        message = (
            f'is sum, so this loss adds up about {count:,} values with loss_weight {shown}. The losses of the plugin '
            f'are means, so {effect}. Set reduction: mean and a loss_weight of about {frozen / factor or 1:g}.'
        )
    else:
        name, message = 'loss_weight', f'is {shown}, so {effect}. Give the losses weights of a similar size.'
    yield Problem((*loss.key, name), message, is_harmless=not is_certain, check='outweighed_loss')


def _is_on_frames(setup: Setup, loss: Loss) -> bool:
    """Return False for the options that may hold a loss on a few values, such as a latent code."""
    return setup.slot_of(loss.key) in (('pixel_opt',), ('perceptual_opt',))


def _find_weak_beside_l1(setup: Setup, loss: Loss, terms: list[_Term]) -> Iterator[Problem]:
    kind, is_on_frames = loss.section['type'], _is_on_frames(setup, loss)
    if not is_on_frames and any(each.kind == 'HuberLoss' for each in terms):
        return  # that is the pixel loss, and this one may compare something else, such as optical flow
    count = _values_per_batch(setup) if is_on_frames and loss.arguments.get('reduction') == 'sum' else 1
    paper = [each for each in terms if each.weight * each.delta > 0]
    factor = setup.weight_of(loss) * count / sum(each.weight * each.delta for each in paper) if paper else 0
    if kind in _L1_LOSSES and factor >= _WEAK_RATIO:
        weak = (each for each in terms if each in paper or (each.kind in FEATURE_LOSSES and not each.is_derived))
        message = (
            f"is {kind}, which has a far larger gradient than the paper's HuberLoss. For the paper's balance beside "
            f'this loss, multiply the weights of {" and ".join(each.name for each in weak)} by about {factor:.0f}.'
        )
        yield Problem((*loss.key, 'type'), message, is_harmless=True, check='outweighed_loss')


def _gradient(loss: Loss, term: _Term) -> float:
    """Return the size of a pixel loss's gradient, relative to the pixel loss that balances a term of weight 1."""
    if loss.kind == 'HuberLoss' and term.kind not in _HUBER_DISTANCES:
        return number(loss.arguments.get('delta'))
    return _MSE_GRADIENT if loss.section['type'] == 'MSELoss' and term.kind not in _HUBER_DISTANCES else 1


def _terms_of(setup: Setup) -> Iterator[_Term]:
    for key, loss in setup.losses.items():
        if loss.kind not in ('', 'CombinedLoss') and loss.arguments.get('reduction') != 'sum':
            weight = setup.weight_of(loss) * _matching_weight(loss.arguments, 'content_weight', 1.0)
            derived, pixels = derive_feature_weight(setup, loss) or (1, [])
            delta = _delta_of(loss.kind, loss.arguments)
            yield _Term(f'{dotted(key)} ({loss.cls.__name__})', loss.kind, weight * derived, delta, bool(pixels))
    for model, (name, option, default) in _LOSSES_OF_MODELS.items():
        if setup.is_a(model):
            section = found if isinstance(found := setup.train(name), Mapping) else {}
            yield _Term(f'train.{name}', model, _matching_weight(section, option, default), _delta_of(model, section))


def _delta_of(kind: str, section: Mapping[str, Any]) -> float:
    has_content_loss = kind in (*_FROZEN_CONTENT_LOSSES, 'DiscriminativeSpaceModel')
    return number(section.get('delta'), _PAPER_DELTA) if has_content_loss else 0


def _matching_weight(section: Mapping[str, Any], key: str, default: float) -> float:
    """Return a weight as a multiple of its default. Without a content loss, the relation weight counts."""
    weight = number(section.get(key), default) / default
    return weight or (number(section.get('relation_weight')) if key == 'content_weight' else 0)


def _has_clips(setup: Setup) -> bool:
    return setup.opt.get('generator_type') == 'recurrent' or setup.is_a('VideoRecurrentModel')


def _values_per_batch(setup: Setup, unknown_crop: int = _UNKNOWN_CROP) -> int:
    """Estimate the number of values in the generator's output on one GPU."""
    opt = setup.opt
    size, batch, frames = (
        value_at(opt, ('datasets', 'train', name)) for name in ('gt_size', 'batch_size_per_gpu', 'num_frame')
    )
    num_frames = max(number(frames), 1) if _has_clips(setup) else 1
    channels = number(value_at(opt, ('network_g', 'num_out_ch')), 3)
    return int(number(batch) * num_frames * channels * number(size or opt.get('gt_size'), unknown_crop) ** 2)


def _find_wrong_period(setup: Setup, loss: Loss) -> Iterator[Problem]:
    scale = max(number(setup.opt.get('scale')), 1)
    period = number(loss.arguments.get('grid_period'), scale)
    get = loss.arguments.get
    is_tuned = get('train_t') and get('random_shift') != 0 and not (get('path') or get('network_t'))
    terms = number(get('antialiasing_weight'), bool(is_tuned))
    is_used = terms or any(number(get(name), 0) for name in ('grid_weight', 'alias_weight'))
    if loss.kind and is_used and period % scale and not loss.leaves_default('grid_period'):
        message = (
            f'is {period:g}, which is not a multiple of the scale. To penalize the patterns that upsampling causes, '
            f'set grid_period: {scale:g}.'
        )
        yield Problem((*loss.key, 'grid_period'), message, is_harmless=True)


def _find_gan_weight_of_vgg(setup: Setup, terms: list[_Term]) -> Iterator[Problem]:
    learned = sum(each.weight for each in terms if each.kind == 'LearnedPerceptualLoss')
    weight = number(setup.train('gan_opt', 'loss_weight'), 0)
    has_vgg = any(each.section['type'] in ('PerceptualLoss', 'LPIPSLoss') for each in setup.losses.values())
    if 0 < 6 * _GAN_WEIGHT * learned < weight and not has_vgg:
        message = (
            f'is {weight:g}, and LearnedPerceptualLoss has a weaker gradient than a VGG loss. If this weight was tuned '
            f'for a VGG loss, set it to about {_GAN_WEIGHT * learned:g}.'
        )
        yield Problem(('train', 'gan_opt', 'loss_weight'), message, is_harmless=True)
