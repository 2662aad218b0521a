"""Rebuild basicvsr-learned or basicvsr-paper.

The command downloads the training data and the official weights, caches the propagation features (2 GB), and trains the
reconstruction layers with BasicSR's script. It writes them to experiments/NAME.safetensors. Run it again to resume.

The features are propagated through whole clips of 6 to 100 frames, including static ones. The result contains the EMA
weights in float16.
"""

import argparse
import json
import subprocess
import sys
from pathlib import Path

import yaml
from make_panned_clips import make_clips
from safetensors.torch import save

from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.filesystem.outputs import write_outputs
from dlvr_plugin.weights.checkpoint import DESCRIPTION, describe_network, read_weights
from dlvr_plugin.weights.model_zoo import BASE, BASICVSR, FINETUNED_MODELS, fetch_model

sys.path.append(str(Path(__file__).parents[1] / 'benchmarks' / 'quality'))
from cache_basicvsr import cache_clips
from clean_photos import HOST, MANIFEST
from downloads import SHIPPABLE, fetch_listed
from flags import enter_checkout

DATA = Path('datasets/basicvsr_zoo')


def prepare(official: Path, host: str) -> None:
    """Film the photographs, and cache the features of these clips and of the real ones."""
    sources = yaml.safe_load(MANIFEST.read_bytes())['sources']
    photos = {name: each for name, each in sources.items() if f'{name}_'.startswith(SHIPPABLE)}
    fetch_listed(photos, DATA, host, [DATA / 'train'])
    real = yaml.safe_load(Path(__file__).with_name('basicvsr_clips.yml').read_bytes())['sources']
    fetch_listed(real, DATA, host, [DATA / 'real'])
    if not (DATA / 'filmed').exists():
        # The features gain detail with the length of a clip. Static clips gain none, so they must also occur.
        make_clips(DATA / 'train', DATA / 'filmed', (6, 10, 16, 30), (224, 256), speeds=(1, 0.3, 2, 4, 0, 0.6, 3))
    for part in ('filmed', 'real'):
        cache_clips(official, DATA / part, DATA / 'cache')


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
    prepare(official, host)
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
