"""The bundled pretrained loss network T."""

from dlvr_plugin.method.paper.loss_network import LossNetT
from dlvr_plugin.weights.model_zoo import LOSS_NETWORK, bundled_file

BUNDLED_T = bundled_file(LOSS_NETWORK)
CLASSIFIER_CHANNELS = 64
"""The width of the classifier in the pointwise recipe. The paper's is four times as wide, and slower."""


def bundled_network() -> LossNetT:
    """Return the bundled T with only the first channels of its classifier. On the meta device, nothing is loaded."""
    from dlvr_plugin.weights.checkpoint import read_weights  # slow to import, and rarely needed

    net_t = LossNetT(num_feat_classifier=CLASSIFIER_CHANNELS)
    if not next(net_t.parameters()).is_meta:
        weights = read_weights(BUNDLED_T)
        net_t.load_state_dict({key: weights[key][tuple(map(slice, x.shape))] for key, x in net_t.state_dict().items()})
    return net_t
