"""Write the bundled loss network T from the T of the run edvr-s-replication.

T's last layer has three fifths of the content loss's gradient, and a generator exploits it with a grid if T is frozen.
The command therefore scales that layer's features by 3/8, and the classifier's first kernel by 8/3. T's logits stay the
same.
"""

import argparse
import json
import sys
from collections.abc import Mapping
from pathlib import Path

from safetensors.torch import save
from torch import Tensor

from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.filesystem.outputs import write_outputs
from dlvr_plugin.weights.checkpoint import DESCRIPTION, describe_network, read_weights

_FACTORS = {'extractor.3.norm.weight': 3 / 8, 'extractor.3.norm.bias': 3 / 8, 'classifier.1.weight': 8 / 3}


def pack(weights: Mapping[str, Tensor]) -> bytes:
    """Return a safetensors file of T with the scaled last layer, and with its kernels in float16."""
    scaled = {name: _FACTORS.get(name, 1) * value for name, value in weights.items()}
    description = describe_network({'name': 'bundled_t', 'scale': 4, 'network_t': {'type': 'LossNetT'}}, 'net_t')
    rounded = {name: value.half() if value.dim() > 1 else value for name, value in scaled.items()}
    return save(rounded, {DESCRIPTION: json.dumps(description)})


if __name__ == '__main__':
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('source', type=Path, help='checkpoint of T')
    parser.add_argument('target', type=Path, help='the safetensors file to write')
    args = parser.parse_args()
    sys.exit(exit_code_of(lambda: write_outputs({args.target: pack(read_weights(args.source))})))
