"""Option schemas for networks, losses, metrics, optimizers and learning rate schedulers."""

import functools
from collections.abc import Callable
from dataclasses import replace
from typing import Annotated, Any, Literal, TypeVar

from basicsr.models.lr_scheduler import CosineAnnealingRestartLR, MultiStepRestartLR
from torch.optim import Adam, AdamW

from dlvr_plugin.core.declarations import NOT_EMPTY, NOT_NEGATIVE, OnResume, Range, Refused
from dlvr_plugin.core.registries import ARCH_REGISTRY, LOSS_REGISTRY, METRIC_REGISTRY, REGISTRIES
from dlvr_plugin.core.typed_values import one_of
from dlvr_plugin.ops.muon import Muon
from dlvr_plugin.options.sections import BUILT, Option, Section, Variants, section, section_of

OPTIMIZERS = {'Adam': Adam, 'AdamW': AdamW, 'Muon': Muon}

IMAGE_ARGUMENTS = ('img', 'img2', 'previous_img', 'previous_img2')
"""The arguments that validation passes to metric functions in addition to their options."""

# Constraints that are missing from BasicSR's signatures and docstrings.
_POSITIVE_NUMBER = Annotated[float, Range(above=0)]
_REDUCTION = Literal['none', 'mean', 'sum']
_GAN_TYPE = Literal['vanilla', 'lsgan', 'wgan', 'wgan_softplus', 'hinge']
_LAYERS = Section({}, {r'(conv|relu|pool|bn)[\d_]+': Option(float, 'loss weight for this VGG layer')})
_VGG = one_of(f'vgg{depth}{bn}' for bn in ('', '_bn') for depth in (11, 13, 16, 19))
_CRITERION = Annotated[Literal['l1', 'fro'], Refused('l2', "BasicSR's l2 criterion uses a nonexistent PyTorch loss.")]
_LOSS_TYPES: dict[str, dict[str, Any]] = {
    'L1Loss': {'reduction': _REDUCTION},
    'MSELoss': {'reduction': _REDUCTION},
    'CharbonnierLoss': {'reduction': _REDUCTION, 'eps': _POSITIVE_NUMBER},
    'WeightedTVLoss': {'reduction': Literal['mean', 'sum']},
    'GANLoss': {'gan_type': _GAN_TYPE},
    'MultiScaleGANLoss': {'gan_type': _GAN_TYPE},
    'PerceptualLoss': {'layer_weights': section(_LAYERS), 'vgg_type': _VGG, 'criterion': _CRITERION},
}
_SHAPE_T = ('recipe', 'backbone', 'start', 'num_channels', 'layers')  # these shape the state of a self-training loss
_OTHER_T = OnResume(note='the run stops if the saved T no longer fits; if no option selects a recipe, it is kept')
_METRIC_TYPES: dict[str, Any] = {
    'crop_border': Annotated[int, NOT_NEGATIVE],
    'input_order': Literal['HWC'],
    'convert_to': Literal['y', 'gray'],
}
_OF_TENSORS = {
    'calculate_psnr_pt': 'It expects tensor batches, but validation passes images. Use calculate_psnr instead.',
    'calculate_ssim_pt': 'It expects tensor batches, but validation passes images. Use calculate_ssim instead.',
}
_RATE = Annotated[float, NOT_NEGATIVE]
_BETA = Annotated[float, Range(minimum=0, below=1)]
_OPTIMIZER_TYPES: dict[str, tuple[Any, str]] = {
    'lr': (_RATE, 'learning rate'),
    'betas': (tuple[_BETA, _BETA], 'decay rates for the running averages of the gradient and its square'),
    'momentum': (_BETA, 'momentum factor'),
    'eps': (_RATE, 'term added to the denominator for numerical stability'),
    'weight_decay': (_RATE, 'weight decay; AdamW decouples it from the gradient'),
    'amsgrad': (bool, 'whether to use the AMSGrad variant'),
    'maximize': (bool, 'whether to maximize the objective instead of minimizing it'),
    'foreach': (bool | None, 'whether to use the multi-tensor (foreach) implementation'),
    'fused': (bool | None, 'whether to use the fused implementation'),
    'capturable': (bool, 'whether the optimizer step can be captured in a CUDA graph'),
    'differentiable': (bool, 'whether autograd tracks the optimizer step'),
}
_OTHER_STATE = OnResume('refused', 'the saved state belongs to a different optimizer')
_ITERATIONS = list[Annotated[int, NOT_NEGATIVE]]
_SCHEDULER_TYPES: dict[str, Any] = {
    'milestones': _ITERATIONS,
    'restarts': _ITERATIONS,
    'periods': Annotated[list[Annotated[int, Range(minimum=1)]], NOT_EMPTY],
    'restart_weights': Annotated[list[_POSITIVE_NUMBER], NOT_EMPTY],
    'gamma': _RATE,
    'eta_min': _RATE,
}

_Description = TypeVar('_Description')


def once_a_registry(function: Callable[..., _Description]) -> Callable[..., _Description]:
    """Cache a function's result until a class is added to or replaced in a BasicSR registry."""
    cached = functools.lru_cache(lambda registered, *args: function(*args))

    @functools.wraps(function)
    def call(*args: Any) -> _Description:
        return cached(tuple(tuple((name, id(each)) for name, each in registry) for registry in REGISTRIES), *args)

    return call


@once_a_registry
def networks() -> Variants:
    """Return the schemas for the ``network_*`` sections."""
    sections = {name: section_of(each) for name, each in sorted(ARCH_REGISTRY)}
    return Variants('network', sections, 'class name of the network')


@once_a_registry
def losses() -> Variants:
    """Return the schemas for the ``*_opt`` loss sections."""
    sections = {name: section_of(each, types_of=_LOSS_TYPES.get(name)) for name, each in sorted(LOSS_REGISTRY)}
    for name, found in sections.items():
        if getattr(LOSS_REGISTRY.get(name), 'trains_itself', False):
            shaping = {key: replace(each, on_resume=_OTHER_T) for key, each in found.options.items() if key in _SHAPE_T}
            sections[name] = found.with_options(shaping)
    return Variants('loss', sections, 'class name of the loss')


@once_a_registry
def metrics() -> Variants:
    """Return the schemas for the entries of ``val.metrics``."""
    better = {'better': Option(Literal['higher', 'lower'] | None, 'whether higher or lower values are better')}
    sections = {}
    for name, each in sorted(METRIC_REGISTRY):
        if is_of_basicsr(each) and name not in _OF_TENSORS:
            found = section_of(each, skip=IMAGE_ARGUMENTS, types_of=_METRIC_TYPES)
            unread = [key for key in (*_METRIC_TYPES, 'test_y_channel') if key not in found.options]
            sections[name] = found.with_options(better, unread=dict.fromkeys(unread, name))
        elif name not in _OF_TENSORS:
            sections[name] = section_of(each, skip=IMAGE_ARGUMENTS).with_options(better)
    return Variants('metric', sections, 'name of the metric function', refused=_OF_TENSORS)


@once_a_registry
def optimizers() -> Variants:
    """Return the schemas for the ``optim_*`` sections."""
    sections = {}
    for name, built in OPTIMIZERS.items():
        defaults = section_of(built, skip=('params', 'lr')).options
        options = {
            key: Option(
                value_type,
                doc,
                is_required=key == 'lr',
                default=defaults[key].default if key in defaults else Option().default,
                on_resume=_OTHER_STATE if key == 'amsgrad' else None,
            )
            for key, (value_type, doc) in _OPTIMIZER_TYPES.items()
            if key == 'lr' or key in defaults
        }
        sections[name] = Section(options)
    return Variants('optimizer', sections, 'class name of the optimizer', on_resume=_OTHER_STATE)


@once_a_registry
def schedulers() -> Variants:
    """Return the schemas for the ``scheduler*`` sections."""
    of_optimizer = ('optimizer', 'last_epoch')
    steps, cosine = (
        section_of(each, skip=of_optimizer, types_of=_SCHEDULER_TYPES)
        for each in (MultiStepRestartLR, CosineAnnealingRestartLR)
    )
    sections = {'MultiStepLR': steps, 'MultiStepRestartLR': steps, 'CosineAnnealingRestartLR': cosine}
    return Variants('scheduler', sections, 'class name of the learning rate scheduler')


def is_of_basicsr(made: Any) -> bool:
    """Return True if a class or function is defined in BasicSR."""
    return str(made.__module__).startswith('basicsr.')


BUILT.update(network=networks, loss=losses, optimizer=optimizers, scheduler=schedulers)
