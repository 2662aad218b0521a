"""The bundled pretrained loss network T."""

from collections.abc import Mapping, Sequence
from pathlib import Path

from torch import Tensor, nn

from dlvr_plugin.method.paper.feature_matching import FeatureMatching
from dlvr_plugin.weights.model_zoo import LOSS_NETWORK, bundled_file, resolve_weights

BUNDLED_T = bundled_file(LOSS_NETWORK)
PAPER_RATE, TUNED_RATE = 1e-5, 3e-5
"""The learning rates of T in the paper, and for training the bundled T."""
_LARGEST_SLOPE = 0.03  # a Huber loss with a larger delta is quadratic for most errors
_SCALED_LAYER, _SCALE = 3, 3 / 8  # scripts/bundled_model/pack_t.py explains the factor


def is_bundled(path: str | Path) -> bool:
    """Return True if a model name or a path refers to the bundled T."""
    return resolve_weights(path).resolve() == BUNDLED_T.resolve()


def at_full_scale(features: Sequence[Tensor]) -> list[Tensor]:
    """Undo the scaling of the bundled T's fourth layer, which suits only a frozen T."""
    return [each / _SCALE if index == _SCALED_LAYER else each for index, each in enumerate(features)]


def tuned_antialiasing_weight(matching: FeatureMatching) -> float:
    """Return the weight of the antialiasing terms that keeps their balance with the feature losses."""
    return float(matching.content_weight) * min(matching.delta, _LARGEST_SLOPE)


def narrowed(weights: Mapping[str, Tensor], net_t: nn.Module) -> dict[str, Tensor]:
    """Return the bundled T's weights with only as many hidden channels of the classifier as ``net_t`` has."""
    shapes = {name: each.shape for name, each in net_t.state_dict().items() if name.startswith('classifier.')}
    return {name: each[tuple(map(slice, shapes.get(name, ())[: each.dim()]))] for name, each in weights.items()}
