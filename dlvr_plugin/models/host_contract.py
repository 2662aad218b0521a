"""Finds the host model and the generator type, and checks what a loss network requires of them.

A host model must call ``self.cri_perceptual(output, gt)`` in ``optimize_parameters``. It may skip iterations or call it
several times per iteration.

Shapes: B is the batch size, T the number of frames in a clip, S the number of restored frames and C the number of
channels. Output frames are H x W.
"""

import inspect
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, Protocol, runtime_checkable

import torch
from torch import Tensor

from dlvr_plugin.archs import spec_of
from dlvr_plugin.core.basicsr_api import from_basicsr
from dlvr_plugin.core.choices import GeneratorType
from dlvr_plugin.core.declarations import check_value
from dlvr_plugin.core.errors import InvalidValueError, UserError
from dlvr_plugin.core.names import nearest, shorten
from dlvr_plugin.core.registries import MODEL_REGISTRY
from dlvr_plugin.core.system import is_out_of_memory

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


@runtime_checkable
class PicksOutput(Protocol):
    """Protocol for BasicSR models whose generator returns auxiliary outputs along with the restored frames."""

    def pick_output(self, output: Any) -> Tensor:
        """Return the restored frames from the generator's output."""


@runtime_checkable
class HasDiscriminator(Protocol):
    """Protocol for BasicSR GAN models, which update only the discriminator in some iterations."""

    net_d_iters: int
    """The number of iterations per generator update."""

    net_d_init_iters: int
    """The number of iterations before the first generator update."""


def bind_step(
    step: Callable[..., Any], host: str, args: tuple[Any, ...], kwargs: dict[str, Any]
) -> tuple[int, Callable[[int], Any]]:
    """Find the iteration among the arguments of ``optimize_parameters``, to which forks add a scaler or a logger.

    ``step`` is that method of the class named ``host``. ``args`` and ``kwargs`` come from the training script.

    Returns:
        The iteration, and a function that runs the step with another iteration in its place.

    Raises:
        InvalidValueError: If the arguments do not match the method or do not include the iteration.
    """
    signature = inspect.signature(step)
    try:
        bound = signature.bind(*args, **kwargs)
    except TypeError as error:
        raise InvalidValueError(
            f'host_model: {host}.optimize_parameters({", ".join(signature.parameters)}) does not match this training '
            f"script ({error}). Start the run with the fork's own script."
        ) from None
    given: dict[Any, Any] = dict(enumerate(args)) | kwargs
    names = dict(enumerate(bound.arguments))
    places = [place for place in given if names.get(place, place) == 'current_iter']
    places = places or [place for place, value in given.items() if type(value) is int]
    if len(places) != 1:
        raise InvalidValueError(
            f'host_model: {host}.optimize_parameters({", ".join(signature.parameters)}) must take the iteration as '
            f'current_iter. Rename or add that argument. {as_loss(host)}'
        )

    def step_at(iteration: int) -> Any:
        values = {**given, places[0]: iteration}
        return step(*(values[index] for index in range(len(args))), **{name: values[name] for name in kwargs})

    return given[places[0]], step_at


@dataclass
class PerceptualCalls:
    """Records whether the BasicSR model, whose class name is ``host``, has called its perceptual loss in training."""

    host: str
    seen: bool = False


def check_paired(model: Any, data: dict[str, Any]) -> None:
    """Raise InvalidValueError if a training batch is missing ``lq`` or ``gt``."""
    if missing := [name for name in ('lq', 'gt') if model.is_train and name not in data]:
        raise InvalidValueError(
            f'Samples from datasets.train are missing {" and ".join(missing)} (found {", ".join(data)}). '
            f'{model.opt["model_type"]} with host_model {model.perceptual_calls.host} requires lq and gt. Use a '
            'paired dataset such as ClipDataset.'
        )


@contextmanager
def explaining_batch(model: Any, data: dict[str, Any]) -> Iterator[None]:
    """Raise InvalidValueError if the host model's ``feed_data`` expects or creates another clip layout."""
    try:
        yield
    except (ValueError, RuntimeError, IndexError) as error:
        has_fitted = 'output' in vars(model) or model.perceptual_calls.seen  # an earlier batch has reached G
        if not model.is_train or has_fitted or isinstance(error, UserError) or is_out_of_memory(error):
            raise
        raise InvalidValueError(
            f'host_model: {model.perceptual_calls.host}.feed_data fails with "{shorten(str(error), 200)}" on lq '
            f'{tuple(data["lq"].shape)} and gt {tuple(data["gt"].shape)}. {advise_on_type(model)}'
        ) from error
    gt = vars(model).get('gt')
    if model.is_train and torch.is_tensor(gt) and gt.dim() == 5 and gt.shape[2] != model.window.gt.shape[-3]:
        raise InvalidValueError(
            f'host_model: {model.perceptual_calls.host}.feed_data changes gt from {tuple(model.window.gt.shape)} to '
            f'{tuple(gt.shape)}, but the loss network requires clips (B, T, C, H, W). Rearrange the clips inside '
            'network_g, or use the model as model_type with LearnedPerceptualLoss and time_dim: 2.'
        )


def frames_of(model: Any, output: Any, shape: torch.Size) -> Tensor:
    """Extract the restored frames from G's output and reshape them to the ground-truth shape (B, S, C, H, W)."""
    if not torch.is_tensor(output) and isinstance(model, PicksOutput):
        output = model.pick_output(output)
    frames = _find_frames(output, shape)
    if len(frames) == 1:
        return frames[0]
    raise InvalidValueError(describe_wrong_output(model, output))


def describe_wrong_output(model: Any, output: Any) -> str:
    """Return the error message for an output of G that does not contain exactly one set of restored frames."""
    fix = 'Use a custom host model whose pick_output(output) method returns the frames. See docs/own_code.md.'
    if torch.is_tensor(output):
        fix = f'It must return frames with the shape of gt. {advise_on_type(model)}'
    return (
        f'network_g ({model.opt["network_g"]["type"]}) and host_model: {model.perceptual_calls.host} turn lq '
        f'{tuple(model.lq.shape)} into {_describe(output)}, but gt has the shape {tuple(model.gt.shape)}. {fix}'
    )


def advise_on_type(model: Any) -> str:
    """Return the advice to check the ``generator_type`` of a model with a loss network."""
    choices = ', '.join(f'{kind} (as for {host})' for kind, host in PLAIN_HOSTS.items())
    return (
        f'These are the shapes for generator_type: {model.generator_type}. If network_g or the host model requires '
        f'others, set generator_type to one of {choices}.'
    )


def _find_frames(output: Any, shape: torch.Size) -> list[Tensor]:
    """Return the tensors in a generator's output that match the shape of the ground truth.

    Args:
        output: A tensor, or tensors nested in tuples, lists and dicts. Frames may be folded into the batch dimension,
            as (B*S, C, H, W).
        shape: Shape of the ground truth, (B, S, C, H, W).

    Returns:
        The matching tensors, reshaped to ``shape``. The output is unambiguous if there is exactly one.
    """
    if torch.is_tensor(output):
        is_batch = output.dim() == 4 or (output.dim() == 5 and output.shape[0] == shape[0])
        fits = is_batch and output.shape[-3:] == shape[-3:] and output.numel() == shape.numel()
        return [output.reshape(shape)] if fits else []
    values = output.values() if isinstance(output, Mapping) else output
    if not isinstance(output, (Mapping, tuple, list)):
        return []
    return [frames for value in values for frames in _find_frames(value, shape)]


def _describe(output: Any) -> str:
    """Describe the type and tensor shapes of a generator's output for an error message."""
    if torch.is_tensor(output):
        return f'a tensor {tuple(output.shape)}'
    values = list(output.values()) if isinstance(output, Mapping) else output
    if isinstance(values, (tuple, list)):
        return f'a {type(output).__name__} of {len(values)} ({", ".join(_describe(value) for value in values)})'
    return f'a {type(output).__name__}'
