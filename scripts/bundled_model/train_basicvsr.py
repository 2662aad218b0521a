"""Rebuild one of the fine-tuned BasicVSR models.

The command downloads the training data and the official weights, caches the propagation features (2 GB), and trains the
reconstruction layers with BasicSR's script. It writes them to experiments/NAME.safetensors. Run it again to resume.

The result contains the trained layers in float16, with their EMA weights if the option file sets train.ema_decay.
"""

import argparse
import json
import sys
from pathlib import Path

from basicvsr_data import prepare_training
from safetensors.torch import save

from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.filesystem.outputs import write_outputs
from dlvr_plugin.core.system import has_usable_gpu
from dlvr_plugin.weights.checkpoint import DESCRIPTION, describe_network, read_weights
from dlvr_plugin.weights.model_zoo import BASE, BASICVSR, FINETUNED_MODELS, fetch_model

sys.path.append(str(Path(__file__).parents[1] / 'benchmarks' / 'quality'))
from clean_photos import HOST
from flags import enter_checkout
from plan import read_table
from training import run_module, train

CHECKPOINT = 'models/net_g_latest.pth'
ROWS = {'basicvsr-tuned': "The paper's losses, learning T"}  # the models that are rows of the benchmark's table losses


def pack(checkpoint: Path, official: Path, name: str) -> bytes:
    """Return a safetensors file with the layers that differ from the official weights, in float16."""
    start, trained, averaged = read_weights(official), read_weights(checkpoint), read_weights(checkpoint, 'params_ema')
    # Rounding makes the EMA of a frozen layer drift, so the comparison uses the raw weights.
    layers = {key: averaged[key].half().contiguous() for key, value in trained.items() if not value.equal(start[key])}
    network = {'type': 'BasicVSR', 'num_feat': 64, 'num_block': 30}
    description = describe_network({'name': name, 'scale': 4, 'network_g': network}, 'net_g')
    return save(layers, {BASE: BASICVSR, DESCRIPTION: json.dumps(description)})


def trained(name: str, host: str) -> Path:
    """Finish a model's training, unless that is done, and return its checkpoint."""
    if name in ROWS:
        args = argparse.Namespace(mirror=host, device='cuda' if has_usable_gpu() else 'cpu')
        return train(read_table('losses').rows[ROWS[name]], 0, args) / CHECKPOINT
    run = f'train_BasicVSR_zoo_{name.removeprefix("basicvsr-")}'
    if (checkpoint := Path('experiments', run, CHECKPOINT)).exists():
        print(f'{checkpoint} exists, so training is skipped. To train again, move that experiment.')
    else:
        prepare_training(host)
        run_module('basicsr.train', '-opt', f'options/published/{run}.yml', '--auto_resume')
    return checkpoint


def rebuild(name: str, host: str) -> None:
    """Run all steps that are not finished."""
    target = Path(f'experiments/{name}.safetensors')
    write_outputs({target: pack(trained(name, host), fetch_model(BASICVSR), name)})
    print(f'Wrote {target}.')


if __name__ == '__main__':
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('name', choices=FINETUNED_MODELS)
    parser.add_argument('--mirror', default=HOST, metavar='URL', help=f'host with the same paths as {HOST}')
    args = parser.parse_args()
    enter_checkout(argparse.Namespace(device=None))
    sys.exit(exit_code_of(lambda: rebuild(args.name, args.mirror)))
