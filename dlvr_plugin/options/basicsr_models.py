"""Option schemas for model classes, covering their networks and their ``train`` and ``val`` options.

Plugin and custom models inherit the schema of their closest base class. If no base class has a schema, any key is
accepted. A model class can extend its schema by defining the following attributes:

- ``TrainOptions``: a dataclass with additional ``train`` options.
- ``network_letters``: the suffixes of additional networks, such as 't' for ``network_t``.
- ``host_models``: for wrapper models, a function that returns the supported ``host_model`` values and an error message
  for each unsupported value.
"""

import dataclasses
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Annotated, Any

from dlvr_plugin.core.basicsr_api import from_basicsr, source_of
from dlvr_plugin.core.declarations import NOT_NEGATIVE, Range
from dlvr_plugin.core.registries import MODEL_REGISTRY
from dlvr_plugin.core.syntax import without_comments
from dlvr_plugin.options.declare import COUNT, declared_by, section_of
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

_COUNT_OR_0 = Annotated[int, NOT_NEGATIVE]
_FACTOR = Annotated[float, NOT_NEGATIVE]
_DECAY = Annotated[float, Range(minimum=0, below=1)]


@dataclass(frozen=True)
class ModelOptions:
    """The networks, training options and validation options that a model class supports."""

    networks: tuple[str, ...] = ('g',)  # network suffixes, such as ``g`` for ``network_g``
    train: Mapping[str, Option] = field(default_factory=dict)  # ``train`` keys, excluding the training loop's keys
    val: Mapping[str, Option] = field(default_factory=dict)  # ``val`` keys, excluding the keys that all models share
    is_known: bool = True  # False if the model may use other keys as well
    note: str = ''  # appended to the error for an unknown ``train`` key


@once_a_registry
def models() -> dict[type[Any], ModelOptions]:
    """Return the supported options for each of BasicSR's built-in model classes."""
    loss = losses()
    generator = {
        'ema_decay': Option(_DECAY, "decay of the generator's EMA weights; 0 disables EMA", default=0),
        'optim_g': section(optimizers(), 'generator optimizer', is_required=True),
        'scheduler': section(schedulers(), 'learning rate scheduler', is_required=True),
        'pixel_opt': section(loss, 'pixel loss', or_nothing=True),
        'perceptual_opt': section(loss, 'perceptual loss', or_nothing=True),
    }
    edvr = {
        'tsa_iter': Option(COUNT | None, 'number of initial iterations that train only the TSA module'),
        'dcn_lr_mul': Option(_FACTOR, 'learning rate multiplier for the deformable convolutions', default=1),
    }
    flow = Option(COUNT | None, 'number of initial iterations during which the flow network is frozen')
    recurrent = {
        'fix_flow': flow,
        'flow_lr_mul': Option(_FACTOR, 'learning rate multiplier for the flow network', default=1),
    }
    discriminator = {
        'optim_d': section(optimizers(), 'discriminator optimizer', is_required=True),
        'gan_opt': section(loss, 'adversarial loss', is_required=True),
        'net_d_iters': Option(COUNT, 'number of discriminator updates per generator update', default=1),
        'net_d_init_iters': Option(_COUNT_OR_0, 'initial iterations that train only the discriminator', default=0),
    }
    gan = {**generator, **discriminator, 'ldl_opt': section(loss, 'LDL artifact loss', or_nothing=True)}
    recurrent_gan = {
        **generator,
        **discriminator,
        'fix_flow': dataclasses.replace(flow, is_required=True),
        'lr_flow': Option(_FACTOR, 'learning rate of the flow network if fix_flow is set'),
    }
    clips = {
        'flip_seq': Option(bool, 'whether to also restore the reversed clip and average both results'),
        'center_frame_only': Option(bool, 'whether to evaluate only the center frame'),
    }
    return {
        **dict.fromkeys((SRModel, SwinIRModel, VideoBaseModel), ModelOptions(train=generator)),
        EDVRModel: ModelOptions(train={**generator, **edvr}),
        VideoRecurrentModel: ModelOptions(train={**generator, **recurrent}, val=clips),
        **dict.fromkeys((SRGANModel, ESRGANModel, VideoGANModel), ModelOptions(('g', 'd'), gan)),
        VideoRecurrentGANModel: ModelOptions(('g', 'd'), recurrent_gan, clips),
    }


def options_of(name: str) -> ModelOptions:
    """Return the options that a registered model class uses, including inherited and declared options."""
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
        note='' if is_ours else f'(If {name} uses this key, declare it in its TrainOptions.)',
    )


def _with_keys_of_fork(model: Any, known: ModelOptions) -> ModelOptions:
    """Extend a model's schema with ``train`` options added by a BasicSR fork, such as SAFMN's ``fft_opt``."""
    keys = re.findall(r"train_opt(?:\.get\(|\[)['\"](\w+)['\"]", without_comments(source_of(model)))
    added = {key: Option(doc='option added by the installed BasicSR fork') for key in keys if key not in known.train}
    return dataclasses.replace(known, train={**known.train, **added}) if added else known


def declared_of(model: Any, base: type[Any] | None = None) -> tuple[tuple[str, ...], dict[str, Option] | None]:
    """Collect the networks and training options that a model class declares.

    If ``base`` is given, the training options that it and its ancestors declare are excluded.

    Returns:
        A tuple of the network suffixes (such as 'g' for ``network_g``) and the ``train`` options. The second element
        is None if no inspected class defines ``TrainOptions``.
    """
    lineage = list(getattr(model, '__mro__', ()))
    declared = [declared_by(each, 'TrainOptions') for each in lineage[: lineage.index(base) if base else None]]
    own = {name: each for made in reversed(declared) if made for name, each in section_of(made).options.items()}
    return tuple(getattr(model, 'network_letters', ())), own if any(declared) else None


def _nearest_described(model: Any) -> type[Any] | None:
    """Return the first class in a model's method resolution order that has an option schema, or None if not found.

    The search stops and returns None if it reaches a BasicSR class that has no schema.
    """
    for base in model.__mro__ if isinstance(model, type) else ():
        if base in models():
            return base
        if base.__module__.partition('.')[0] == 'basicsr':
            return None
    return None
