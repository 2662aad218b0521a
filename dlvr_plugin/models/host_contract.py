"""Required and optional interfaces of a host model, the BasicSR model that the ``host_model`` option selects.

A host model must call ``self.cri_perceptual(output, gt)`` in ``optimize_parameters``. It may skip iterations or call it
several times per iteration.
"""

import inspect
from collections.abc import Callable
from typing import Any, Protocol, runtime_checkable

from torch import Tensor

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.models.host_models import PLAIN_HOSTS, GeneratorType, as_loss

PATIENCE = 3
"""The number of expected perceptual loss calls that a host model may miss before an error is raised."""


@runtime_checkable
class PicksOutput(Protocol):
    """Protocol for BasicSR models whose generator returns auxiliary outputs along with the restored frames."""

    def pick_output(self, output: Any) -> Tensor:
        """Return the restored frames from the generator's output."""


@runtime_checkable
class BeginsLater(Protocol):
    """Protocol for BasicSR models that only enable their perceptual loss after a number of iterations."""

    first_perceptual_iter: int
    """The iteration of the first call, where 1 is the first iteration that trains the generator."""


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


class PerceptualCalls:
    """Checks that the wrapped BasicSR model, whose class name is ``host``, calls its perceptual loss in training."""

    def __init__(self, host: str, generator_type: GeneratorType) -> None:
        self.host, self.generator_type, self.seen = host, generator_type, False
        self._first_iter: int | None = None  # the first iteration run by this process
        self._missed: frozenset[int] = frozenset()

    def check(self, model: Any, current_iter: int) -> None:
        """Check after each iteration that the model has called its perceptual loss at least once.

        A call is expected every ``net_d_iters`` iterations, starting at ``first_perceptual_iter`` or after
        ``net_d_init_iters``, whichever is later. Runs that resume after the first ``PATIENCE`` expected calls are not
        checked, because a model may disable the loss later in training. ``current_iter`` is 1 in the first iteration
        that trains the generator.

        Raises:
            InvalidValueError: If the first ``PATIENCE`` expected calls were all missed.
        """
        if self._first_iter is None:
            self._first_iter = current_iter
        every, first = 1, 1
        if isinstance(model, HasDiscriminator):
            every, first = model.net_d_iters, model.net_d_init_iters + 1
        if isinstance(model, BeginsLater):
            first = max(first, model.first_perceptual_iter)
        last = (-(-first // every) + PATIENCE - 1) * every
        if self.seen or self._first_iter > last or current_iter < first or current_iter % every:
            return
        self._missed |= {current_iter}
        if len(self._missed) < PATIENCE:
            return
        raise InvalidValueError(
            f'host_model: {self.host} did not call its perceptual loss in generator iterations '
            f'{", ".join(map(str, sorted(self._missed)))}, so the loss network is neither trained nor used. '
            f'Set host_model: {PLAIN_HOSTS[self.generator_type]}, or call self.cri_perceptual(output, gt) in '
            f'{self.host}.optimize_parameters. If the model enables the loss later in training, set its '
            f'first_perceptual_iter attribute. {as_loss(self.host)}'
        )
