"""What each model class reads: networks, keys of ``train`` and of ``val``.

A class of a user, of another plugin or of this one reads what the nearest of its base classes does that is described
here, and what it declares itself: keys of ``train`` as fields of a dataclass ``TrainOptions``, and further networks by
their ``network_letters``. One that is composed over another class has a function ``host_models``, which returns those
that ``host_model`` may name, and why others may not. Of a class without a base that is described, every key is taken.
"""

import dataclasses
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Annotated, Any

from dlvr_plugin.core.basicsr_api import from_basicsr, source_of
from dlvr_plugin.core.declarations import NOT_NEGATIVE, POSITIVE, Range
from dlvr_plugin.core.registries import MODEL_REGISTRY
from dlvr_plugin.options.declare import declared_by, section_of
from dlvr_plugin.options.registered import losses, once_a_registry, optimizers, schedulers
from dlvr_plugin.options.sections import Option, section

EDVRModel = from_basicsr('models.edvr_model', 'EDVRModel')
ESRGANModel = from_basicsr('models.esrgan_model', 'ESRGANModel')
SRModel = from_basicsr('models.sr_model', 'SRModel')
SRGANModel = from_basicsr('models.srgan_model', 'SRGANModel')
SwinIRModel = from_basicsr('models.swinir_model', 'SwinIRModel')
VideoBaseModel = from_basicsr('models.video_base_model', 'VideoBaseModel')
VideoGANModel = from_basicsr('models.video_gan_model', 'VideoGANModel')
VideoRecurrentGANModel = from_basicsr('models.video_recurrent_gan_model', 'VideoRecurrentGANModel')
VideoRecurrentModel = from_basicsr('models.video_recurrent_model', 'VideoRecurrentModel')

_COUNT, _COUNT_OR_0 = Annotated[int, POSITIVE], Annotated[int, NOT_NEGATIVE]
_FACTOR = Annotated[float, NOT_NEGATIVE]
_DECAY = Annotated[float, Range(minimum=0, below=1)]


@dataclass(frozen=True)
class ModelOptions:
    """What a model class reads."""

    networks: tuple[str, ...] = ('g',)  # letters of its networks, ``g`` for ``network_g``
    train: Mapping[str, Option] = field(default_factory=dict)  # keys of ``train``, beside those of the training loop
    val: Mapping[str, Option] = field(default_factory=dict)  # keys of ``val``, beside those of every validation
    is_known: bool = True  # whether that is all
    note: str = ''  # what to say of other keys of ``train``


@once_a_registry
def models() -> dict[type[Any], ModelOptions]:
    """Return what BasicSR's model classes read."""
    loss = losses()
    generator = {
        'ema_decay': Option(_DECAY, 'decay of the moving average of G; 0 for none', default=0),
        'optim_g': section(optimizers(), 'optimizer of G', is_required=True),
        'scheduler': section(schedulers(), 'schedule of the learning rate', is_required=True),
        'pixel_opt': section(loss, 'pixel loss', or_nothing=True),
        'perceptual_opt': section(loss, 'loss in a feature space', or_nothing=True),
    }
    edvr = {
        'tsa_iter': Option(_COUNT | None, 'iterations that train the TSA module alone'),
        'dcn_lr_mul': Option(_FACTOR, 'factor of the learning rate of deformable convolutions', default=1),
    }
    flow = Option(_COUNT | None, 'iterations that keep the flow network as it is')
    recurrent = {
        'fix_flow': flow,
        'flow_lr_mul': Option(_FACTOR, 'factor of the learning rate of the flow network', default=1),
    }
    discriminator = {
        'optim_d': section(optimizers(), 'optimizer of the discriminator', is_required=True),
        'gan_opt': section(loss, 'adversarial loss', is_required=True),
        'net_d_iters': Option(_COUNT, 'iterations of the discriminator for one of G', default=1),
        'net_d_init_iters': Option(_COUNT_OR_0, 'iterations that train the discriminator alone', default=0),
    }
    gan = {**generator, **discriminator, 'ldl_opt': section(loss, 'loss on artifacts', or_nothing=True)}
    recurrent_gan = {
        **generator,
        **discriminator,
        'fix_flow': dataclasses.replace(flow, is_required=True),
        'lr_flow': Option(_FACTOR, 'learning rate of the flow network, where fix_flow is set'),
    }
    clips = {
        'flip_seq': Option(bool, 'whether to restore the clip backwards, too, and take the mean'),
        'center_frame_only': Option(bool, 'whether the middle frame alone counts'),
    }
    return {
        **dict.fromkeys((SRModel, SwinIRModel, VideoBaseModel), ModelOptions(train=generator)),
        EDVRModel: ModelOptions(train={**generator, **edvr}),
        VideoRecurrentModel: ModelOptions(train={**generator, **recurrent}, val=clips),
        **dict.fromkeys((SRGANModel, ESRGANModel, VideoGANModel), ModelOptions(('g', 'd'), gan)),
        VideoRecurrentGANModel: ModelOptions(('g', 'd'), recurrent_gan, clips),
    }


def options_of(name: str) -> ModelOptions:
    """Return what a class of the model registry reads; see the top of this file."""
    model = MODEL_REGISTRY.get(name)
    if model in (described := models()):
        return _with_keys_of_fork(model, described[model])
    base = _nearest_described(model)
    letters, own = declared_of(model, base)
    if base is None:
        return ModelOptions(letters, own or {}, is_known=False)
    is_ours = model.__module__.startswith('dlvr_plugin.')
    return dataclasses.replace(
        described[base],
        networks=tuple(dict.fromkeys((*described[base].networks, *letters))),
        train={**described[base].train, **(own or {})},
        is_known=bool(letters) or own is not None,
        note='' if is_ours else f'(Keys that {name} reads itself are declared in its TrainOptions.)',
    )


def _with_keys_of_fork(model: Any, known: ModelOptions) -> ModelOptions:
    """Add the keys of ``train`` that a fork's version of a BasicSR class reads, such as SAFMN's ``fft_opt``."""
    keys = re.findall(r"train_opt(?:\.get\(|\[)['\"](\w+)['\"]", source_of(model))
    added = {key: Option(doc='read by this fork') for key in keys if key not in known.train}
    return dataclasses.replace(known, train={**known.train, **added}) if added else known


def declared_of(model: Any, base: type[Any] | None = None) -> tuple[tuple[str, ...], dict[str, Option] | None]:
    """Return the letters and the keys of ``train`` that a class declares, with its bases up to one; None for none."""
    lineage = list(getattr(model, '__mro__', ()))
    declared = [declared_by(each, 'TrainOptions') for each in lineage[: lineage.index(base) if base else None]]
    own = {name: each for made in reversed(declared) if made for name, each in section_of(made).options.items()}
    return tuple(getattr(model, 'network_letters', ())), own if any(declared) else None


def _nearest_described(model: Any) -> type[Any] | None:
    """Return the nearest base class that is described; None where one of the host's that is not comes first."""
    for base in model.__mro__ if isinstance(model, type) else ():
        if base in models():
            return base
        if base.__module__.partition('.')[0] == 'basicsr':
            return None
    return None
