"""The description of one variant of ``LearnedPerceptualLoss``."""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from torch import Tensor

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.method.frames.inputs import Clips
from dlvr_plugin.method.paper.loss_network import LossNetwork

LONGEST_NAME = 64
"""The maximum length of a recipe's name in bytes. Saved states store the name in a tensor of this size."""


@dataclass(frozen=True, kw_only=True)
class Term:
    """A loss that is added to the feature matching losses.

    Attributes:
        function: Called with the clips ``output`` and ``target`` (B, T, C, H, W) and the keyword ``weight``. It returns
            one value per sample. If ``weight`` is None, it may return their mean instead.
        weight: The attribute of the loss that weights the term. The default is ``NAME_weight`` for the term NAME.
        arguments: Further keywords of the function, each with the attribute of the loss that provides its value.
        schedule: Returns a factor for the term, given the number of steps that T has taken.
    """

    function: Callable[..., Tensor]
    weight: str | None = None
    arguments: Mapping[str, str] = field(default_factory=dict)
    schedule: Callable[[Tensor], Tensor | float] | None = None

    def weight_name(self, name: str) -> str:
        """Return the attribute that weights the term, given the term's name in its recipe."""
        return self.weight or f'{name}_weight'


@dataclass(frozen=True, kw_only=True)
class Recipe:
    """A loss network T, the features that the generator matches, and the other terms of the loss.

    To vary a recipe, pass a copy from ``dataclasses.replace`` to ``LearnedPerceptualLoss``. Give the copy its own name.

    Attributes:
        name: Identifies the recipe in saved states and in the log.
        network: Builds T with random weights, given the keyword ``num_in_ch``.
        has_backbone: If True, ``network`` also gets the keyword ``backbone``, and accepts only RGB and grayscale.
        pretrained: Builds T for ``start='bundled'``, or None if the recipe has no pretrained T.
        layers: The layers that are matched by default, numbered from 1.
        flips: If True, T's input is flipped at random, in addition to the random shift.
        matching_scale: The weight of the content and relation losses beside an L1 loss of weight 1.
        negligible_relation: The relation loss is computed only if ``relation_weight`` is above this value.
        batch_scale: Returns a second factor for these losses, given the target clips and their pixel weights or None.
        terms: The other terms, by name.

    Raises:
        InvalidValueError: If the name is empty or too long.
    """

    name: str
    network: Callable[..., LossNetwork]
    has_backbone: bool = False
    pretrained: Callable[[], LossNetwork] | None = None
    layers: tuple[int, ...]
    flips: bool = False
    matching_scale: float
    negligible_relation: float = 0.0
    batch_scale: Callable[[Tensor, Tensor | None], Tensor] | None = None
    terms: Mapping[str, Term] = field(default_factory=dict)

    def __post_init__(self) -> None:
        if not 0 < len(self.name.encode()) <= LONGEST_NAME:
            raise InvalidValueError(f'The name of a recipe must have 1 to {LONGEST_NAME} bytes, got {self.name!r}.')

    def accepts(self, num_channels: int) -> bool:
        """Return True if T can be built for this number of input channels."""
        return not self.has_backbone or num_channels in (1, 3)

    def evaluate_terms(
        self, clips: Clips, settings: Mapping[str, Any], step: Tensor
    ) -> Iterator[tuple[Tensor | float, Tensor]]:
        """Yield the weight and the value of each term whose weight in ``settings`` is not zero."""
        for name, term in self.terms.items():
            factor = settings[term.weight_name(name)]
            if isinstance(factor, Tensor) or factor != 0:  # comparing a tensor would wait for the GPU
                options = {keyword: settings[setting] for keyword, setting in term.arguments.items()}
                value = term.function(clips.output, clips.target, weight=clips.weight, **options)
                yield factor if term.schedule is None else factor * term.schedule(step), value
