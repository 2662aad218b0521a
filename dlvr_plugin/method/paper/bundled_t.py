"""The bundled pretrained loss network T."""

from collections.abc import Mapping
from pathlib import Path

from torch import Tensor, nn

from dlvr_plugin.method.paper.loss_network import LossNetT
from dlvr_plugin.weights.model_zoo import LOSS_NETWORK, bundled_file, resolve_weights

BUNDLED_T = bundled_file(LOSS_NETWORK)
CLASSIFIER_CHANNELS = 64
"""The width of the classifier in the pointwise recipe. The paper's is four times as wide, and slower."""


def is_bundled(path: str | Path) -> bool:
    """Return True if a model name or a path refers to the bundled T."""
    return resolve_weights(path).resolve() == BUNDLED_T.resolve()


def narrowed(weights: Mapping[str, Tensor], net_t: nn.Module) -> dict[str, Tensor]:
    """Return the bundled T's weights with only as many hidden channels of the classifier as ``net_t`` has."""
    shapes = {name: each.shape for name, each in net_t.state_dict().items() if name.startswith('classifier.')}
    return {name: each[tuple(map(slice, shapes.get(name, ())[: each.dim()]))] for name, each in weights.items()}


def bundled_network() -> LossNetT:
    """Return the bundled T with the classifier of the pointwise recipe. On the meta device, nothing is loaded."""
    from dlvr_plugin.weights.checkpoint import read_weights  # slow to import, and rarely needed

    net_t = LossNetT(num_feat_classifier=CLASSIFIER_CHANNELS)
    if not next(net_t.parameters()).is_meta:
        net_t.load_state_dict(narrowed(read_weights(BUNDLED_T), net_t))
    return net_t
