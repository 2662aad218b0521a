"""Rebuild one of the fine-tuned BasicVSR models.

The command downloads the training data and the official weights, caches the propagation features (2 GB), and trains the
reconstruction layers with BasicSR's script. It writes them to experiments/NAME.safetensors. Run it again to resume.

The result contains the trained layers in float16, with their EMA weights if the option file sets train.ema_decay.
"""

import argparse
import json
import subprocess
import sys
from pathlib import Path

from basicvsr_data import prepare_training
from safetensors.torch import save

from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.filesystem.outputs import write_outputs
from dlvr_plugin.weights.checkpoint import DESCRIPTION, describe_network, read_weights
from dlvr_plugin.weights.model_zoo import BASE, BASICVSR, FINETUNED_MODELS, fetch_model

sys.path.append(str(Path(__file__).parents[1] / 'benchmarks' / 'quality'))
from clean_photos import HOST
from flags import enter_checkout


def pack(checkpoint: Path, official: Path, name: str) -> bytes:
    """Return a safetensors file with the layers that differ from the official weights, in float16."""
    start, trained, averaged = read_weights(official), read_weights(checkpoint), read_weights(checkpoint, 'params_ema')
    # Rounding makes the EMA of a frozen layer drift, so the comparison uses the raw weights.
    layers = {key: averaged[key].half().contiguous() for key, value in trained.items() if not value.equal(start[key])}
    network = {'type': 'BasicVSR', 'num_feat': 64, 'num_block': 30}
    description = describe_network({'name': name, 'scale': 4, 'network_g': network}, 'net_g')
    return save(layers, {BASE: BASICVSR, DESCRIPTION: json.dumps(description)})


def rebuild(name: str, host: str) -> int:
    """Run all steps that are not finished, and return the exit code."""
    official, run = fetch_model(BASICVSR), f'train_BasicVSR_zoo_{name.removeprefix("basicvsr-")}'
    prepare_training(host)
    checkpoint, target = Path(f'experiments/{run}/models/net_g_latest.pth'), Path(f'experiments/{name}.safetensors')
    command = [sys.executable, '-m', 'basicsr.train', '-opt', f'options/published/{run}.yml', '--auto_resume']
    if checkpoint.exists():
        print(f'{checkpoint} exists, so training is skipped. To train again, move that experiment.')
    elif code := subprocess.call(command):
        return code
    write_outputs({target: pack(checkpoint, official, name)})
    print(f'Wrote {target}.')
    return 0


if __name__ == '__main__':
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('name', choices=FINETUNED_MODELS)
    parser.add_argument('--mirror', default=HOST, metavar='URL', help=f'host with the same paths as {HOST}')
    args = parser.parse_args()
    enter_checkout(argparse.Namespace(device=None))
    sys.exit(exit_code_of(lambda: rebuild(args.name, args.mirror)))
