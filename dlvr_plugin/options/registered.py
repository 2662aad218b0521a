"""Networks, losses, metrics, optimizers and schedules: sections of which something registered is built."""

import functools
from collections.abc import Callable
from typing import Annotated, Any, Literal, TypeVar

from basicsr.models.lr_scheduler import CosineAnnealingRestartLR, MultiStepRestartLR
from torch.optim import Adam, AdamW

from dlvr_plugin.core.declarations import NOT_EMPTY, NOT_NEGATIVE, OnResume, Range, Refused
from dlvr_plugin.core.registries import ARCH_REGISTRY, DATASET_REGISTRY, LOSS_REGISTRY, METRIC_REGISTRY, MODEL_REGISTRY
from dlvr_plugin.core.typed_values import one_of
from dlvr_plugin.ops.muon import Muon
from dlvr_plugin.options.declare import BUILT, section_of
from dlvr_plugin.options.sections import Option, Section, Variants, section

OPTIMIZERS = {'Adam': Adam, 'AdamW': AdamW, 'Muon': Muon}

IMAGE_ARGUMENTS = ('img', 'img2', 'previous_img', 'previous_img2')
"""What the functions of metrics are called with beside their options."""

# What the framework's signatures and docstrings do not say.
_POSITIVE_NUMBER = Annotated[float, Range(above=0)]
_REDUCTION = Literal['none', 'mean', 'sum']
_GAN_TYPE = Literal['vanilla', 'lsgan', 'wgan', 'wgan_softplus', 'hinge']
_LAYERS = Section({}, {r'(conv|relu|pool|bn)[\d_]+': Option(float, 'weight of a layer of VGG')})
_VGG = one_of(f'vgg{depth}{bn}' for bn in ('', '_bn') for depth in (11, 13, 16, 19))
_CRITERION = Annotated[Literal['l1', 'fro'], Refused('l2', 'The l2 of the framework does not exist in torch.')]
_LOSS_TYPES: dict[str, dict[str, Any]] = {
    'L1Loss': {'reduction': _REDUCTION},
    'MSELoss': {'reduction': _REDUCTION},
    'CharbonnierLoss': {'reduction': _REDUCTION, 'eps': _POSITIVE_NUMBER},
    'WeightedTVLoss': {'reduction': Literal['mean', 'sum']},
    'GANLoss': {'gan_type': _GAN_TYPE},
    'MultiScaleGANLoss': {'gan_type': _GAN_TYPE},
    'PerceptualLoss': {'layer_weights': section(_LAYERS), 'vgg_type': _VGG, 'criterion': _CRITERION},
}
_METRIC_TYPES: dict[str, Any] = {
    'crop_border': Annotated[int, NOT_NEGATIVE],
    'input_order': Literal['HWC'],
    'convert_to': Literal['y', 'gray'],
}
_OF_TENSORS = {
    'calculate_psnr_pt': 'It takes batches of tensors, and validation has images: write calculate_psnr.',
    'calculate_ssim_pt': 'It takes batches of tensors, and validation has images: write calculate_ssim.',
}
_RATE = Annotated[float, NOT_NEGATIVE]
_BETA = Annotated[float, Range(minimum=0, below=1)]
_OPTIMIZER_TYPES: dict[str, tuple[Any, str]] = {
    'lr': (_RATE, 'learning rate'),
    'betas': (tuple[_BETA, _BETA], 'decay of the means of gradient and squared gradient'),
    'momentum': (_BETA, 'decay of the mean of gradients'),
    'eps': (_RATE, 'added to the denominator'),
    'weight_decay': (_RATE, 'of AdamW decoupled from the gradient'),
    'amsgrad': (bool, 'whether to use the largest squared gradient so far'),
    'maximize': (bool, 'whether to climb'),
    'foreach': (bool | None, 'whether to update all tensors at once'),
    'fused': (bool | None, 'whether one kernel makes the update'),
    'capturable': (bool, 'whether the update can be part of a CUDA graph'),
    'differentiable': (bool, 'whether gradients flow through the update'),
}
_OTHER_STATE = OnResume('refused', 'the state holds what another optimizer keeps of each weight')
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
    """Call a function once, and again when another class was registered."""
    cached = functools.lru_cache(lambda registered, *args: function(*args))
    registries = (ARCH_REGISTRY, DATASET_REGISTRY, LOSS_REGISTRY, METRIC_REGISTRY, MODEL_REGISTRY)

    @functools.wraps(function)
    def call(*args: Any) -> _Description:
        return cached(tuple(tuple(registry.keys()) for registry in registries), *args)

    return call


@once_a_registry
def networks() -> Variants:
    """Return the sections ``network_*``."""
    return Variants('network', {name: section_of(each) for name, each in sorted(ARCH_REGISTRY)}, 'class of the network')


@once_a_registry
def losses() -> Variants:
    """Return the sections ``*_opt`` of losses."""
    sections = {name: section_of(each, types_of=_LOSS_TYPES.get(name)) for name, each in sorted(LOSS_REGISTRY)}
    return Variants('loss', sections, 'class of the loss')


@once_a_registry
def metrics() -> Variants:
    """Return the sections of ``val.metrics``."""
    better = {'better': Option(Literal['higher', 'lower'] | None, 'which values are better')}
    sections = {}
    for name, each in sorted(METRIC_REGISTRY):
        if is_of_host(each) and name not in _OF_TENSORS:
            found = section_of(each, skip=IMAGE_ARGUMENTS, types_of=_METRIC_TYPES)
            unread = [key for key in (*_METRIC_TYPES, 'test_y_channel') if key not in found.options]
            sections[name] = found.with_options(better, unread=dict.fromkeys(unread, name))
        elif name not in _OF_TENSORS:
            sections[name] = section_of(each, skip=IMAGE_ARGUMENTS).with_options(better)
    return Variants('metric', sections, 'function of the metric', refused=_OF_TENSORS)


@once_a_registry
def optimizers() -> Variants:
    """Return the sections ``optim_*``."""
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
    return Variants('optimizer', sections, 'class of the optimizer', on_resume=_OTHER_STATE)


@once_a_registry
def schedulers() -> Variants:
    """Return the sections ``scheduler*``."""
    of_optimizer = ('optimizer', 'last_epoch')
    steps, cosine = (
        section_of(each, skip=of_optimizer, types_of=_SCHEDULER_TYPES)
        for each in (MultiStepRestartLR, CosineAnnealingRestartLR)
    )
    sections = {'MultiStepLR': steps, 'MultiStepRestartLR': steps, 'CosineAnnealingRestartLR': cosine}
    return Variants('scheduler', sections, 'class of the schedule of the learning rate')


def is_of_host(made: Any) -> bool:
    """Tell whether a class or function is one of BasicSR's own."""
    return str(made.__module__).startswith('basicsr.')


BUILT.update(network=networks, loss=losses, optimizer=optimizers, scheduler=schedulers)
