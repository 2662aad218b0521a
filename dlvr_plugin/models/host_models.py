"""Resolves the ``host_model`` and ``generator_type`` options."""

from collections.abc import Mapping
from typing import Any

from dlvr_plugin.archs import spec_of
from dlvr_plugin.core.basicsr_api import from_basicsr
from dlvr_plugin.core.choices import GeneratorType
from dlvr_plugin.core.declarations import check_value
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.names import nearest
from dlvr_plugin.core.registries import MODEL_REGISTRY

HiFaceGANModel = from_basicsr('models.hifacegan_model', 'HiFaceGANModel')
RealESRGANModel = from_basicsr('models.realesrgan_model', 'RealESRGANModel')
RealESRNetModel = from_basicsr('models.realesrnet_model', 'RealESRNetModel')
SRModel = from_basicsr('models.sr_model', 'SRModel')
VideoBaseModel = from_basicsr('models.video_base_model', 'VideoBaseModel')
VideoRecurrentGANModel = from_basicsr('models.video_recurrent_gan_model', 'VideoRecurrentGANModel')
VideoRecurrentModel = from_basicsr('models.video_recurrent_model', 'VideoRecurrentModel')

PLAIN_HOSTS: dict[GeneratorType, str] = {
    'image': 'SRModel',
    'sliding_window': 'VideoBaseModel',
    'recurrent': 'VideoRecurrentModel',
}
"""The simplest host model for each kind of generator."""

_UNSUPPORTED_HOSTS: tuple[tuple[type[Any], str], ...] = (
    (HiFaceGANModel, 'always runs the generator in training mode, even during validation'),
    (RealESRGANModel, 'synthesizes its own low-quality inputs from single images'),
    (RealESRNetModel, 'synthesizes its own low-quality inputs from single images'),
)


def as_loss(model: str) -> str:
    """Return the advice for a model class that cannot be a host model."""
    return (
        f"To use the paper's method with it, set model_type: {model}, and add {{type: DiscriminativeSpaceLoss, "
        'train_t: true} as one of its losses (docs/mix.md).'
    )


def host_models() -> tuple[dict[str, type[Any]], dict[str, str]]:
    """Split the registered BasicSR models into supported and unsupported values of the ``host_model`` option.

    Returns:
        Two dicts keyed by model name. The first contains the supported classes, which train one generator with a
        perceptual loss. The second maps each other model to the reason it is not supported.
    """
    hosts, unsupported = {}, {}
    for name, model in sorted(MODEL_REGISTRY):
        if not isinstance(model, type) or hasattr(model, 'host_models'):  # the second kind needs a host model itself
            continue
        reason = next((why for base, why in _UNSUPPORTED_HOSTS if issubclass(model, base)), None)
        if not issubclass(model, SRModel):
            reason = "is not a subclass of BasicSR's SRModel, whose setup and perceptual loss T relies on"
        if reason is None:
            hosts[name] = model
        else:
            unsupported[name] = f'{name} is not supported with a loss network, because it {reason}. {as_loss(name)}'
    return hosts, unsupported


def find_host_model(opt: Mapping[str, Any]) -> type[Any]:
    """Return the registered BasicSR model class that the ``host_model`` option specifies.

    Raises:
        InvalidValueError: If ``host_model`` is missing, unknown or not supported.
    """
    name = opt.get('host_model')
    hosts, unsupported = host_models()
    # BasicSR also finds a model without this suffix.
    if name not in hosts and (reason := unsupported.get(str(name)) or unsupported.get(f'{name}_basicsr')):
        raise InvalidValueError(f'host_model: {reason}')
    if name not in hosts:
        raise InvalidValueError(
            f'host_model must be one of {", ".join(hosts)}, got {name!r}.{nearest(name, hosts)} To use your own '
            'subclass of SRModel, register it and list its file under imports.'
        )
    return hosts[name]


def find_generator_type(opt: Mapping[str, Any], host_model: type[Any]) -> GeneratorType:
    """Determine whether the generator is a single-image, sliding-window or recurrent network.

    The architecture's ``ArchSpec`` takes precedence, followed by the ``generator_type`` option. If neither is
    available, the type is inferred from the class of the BasicSR model.

    Raises:
        InvalidValueError: If ``generator_type`` is unknown, or conflicts with the ``ArchSpec`` or the host model.
    """
    given = opt.get('generator_type')
    if given is not None:
        check_value('generator_type', given, GeneratorType)
    spec = spec_of(opt.get('network_g'))
    found: GeneratorType
    if spec is not None:
        found = 'image' if spec.takes == 'frame' else 'sliding_window'
        found = 'recurrent' if spec.gives == 'clip' else found
        if given not in (None, found):
            raise InvalidValueError(
                f'generator_type must be {found}, got {given}: network_g ({spec.arch}) takes a {spec.takes} and '
                f'returns a {spec.gives}. Remove generator_type.'
            )
    elif given is not None:
        found = given
    elif issubclass(host_model, VideoRecurrentModel):
        found = 'recurrent'
    else:
        found = 'sliding_window' if issubclass(host_model, VideoBaseModel) else 'image'
    if found != 'recurrent' and issubclass(host_model, VideoRecurrentGANModel):
        raise InvalidValueError(
            f'generator_type must be recurrent, got {found}: {host_model.__name__} splits restored clips into frames '
            'for its discriminator. Use VideoGANModel or SRGANModel for this network_g.'
        )
    return found
