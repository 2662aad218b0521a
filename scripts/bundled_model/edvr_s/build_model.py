"""Rebuild a small model, and write it to experiments/edvr_s/NAME.safetensors.

The edvr-s models upscale, and ovd-s-pixel deblurs. A pixel model is the last stage of pretrain.py.
The others fine-tune it with BasicSR's script, on an LMDB dataset of the same material (2 GB with its frames). They
start from the shipped weights. The command downloads the data. Run it again to resume.
"""

import argparse
import json
import os
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path

import yaml
from fine_tuning_data import write_clips
from material import DATA
from pixel_training import Run
from pretrain import HERE, OUTPUT, RUNS, set_up, weights_of
from safetensors.torch import save
from torch import Tensor
from training_windows import SCALE

from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.errors import UserError
from dlvr_plugin.core.filesystem.files import make_folder, write_atomic
from dlvr_plugin.core.filesystem.outputs import write_outputs
from dlvr_plugin.core.filesystem.regular_files import hash_file
from dlvr_plugin.tools.scoring.parts import digest_of
from dlvr_plugin.weights.checkpoint import DESCRIPTION, describe_network, read_weights
from dlvr_plugin.weights.model_zoo import bundled_file

LAST_STAGES = {'edvr-s-pixel': 'sr_stage_4', 'ovd-s-pixel': 'deblur_stage_6'}
FINE_TUNED = {'edvr-s-learned': 'train_EDVR_S_learned.yml', 'edvr-s-paper': 'train_EDVR_S_paper.yml'}
_START = 'edvr-s-pixel'


def pretraining_of(name: str) -> Run:
    """Return the last pretraining stage of a model."""
    return RUNS[LAST_STAGES[_START if name in FINE_TUNED else name]]


def pack(name: str, weights: Mapping[str, Tensor]) -> bytes:
    """Return a safetensors file with float16 weights, and the architecture of the named model."""
    run = pretraining_of(name)
    scale = SCALE if run.task == 'sr' else 1
    description = describe_network({'name': name, 'scale': scale, 'network_g': run.network}, 'net_g')
    return save(
        {key: each.half().contiguous() for key, each in weights.items()}, {DESCRIPTION: json.dumps(description)}
    )


def check_origin(result: Path, origin: object) -> None:
    """Record the inputs of a folder that will be written. Raise UserError if it exists and had other inputs."""
    record, digest = result.with_name(f'.{result.name}.origin'), digest_of(origin).encode()
    if result.exists() and record.exists() and record.read_bytes() != digest:
        raise UserError(f'{result} was trained from other weights or with other settings. Move this folder.')
    make_folder(record.parent)
    write_atomic(record, digest)


def run_module(*words: str | Path) -> None:
    """Run a Python module with arguments, and exit if it fails."""
    if code := subprocess.call([sys.executable, '-m', *map(str, words)]):
        sys.exit(code)


def fine_tune(name: str, device: str) -> Path:
    """Prepare the dataset and train, unless that is done. Return the last checkpoint."""
    os.environ['DLVR_ROOT'] = os.getcwd()
    options = HERE.parents[2] / 'options/published' / FINE_TUNED[name]
    check_origin(Path('experiments', name), [hash_file(bundled_file(_START)), yaml.safe_load(options.read_bytes())])
    changes = [f'name={name}', f'num_gpu={int(device == "cuda")}']
    run_module('dlvr_plugin.cli', 'data', 'prepare', *write_clips(DATA, pretraining_of(name)))
    run_module('basicsr.train', '-opt', options, '--auto_resume', '--force_yml', *changes)
    return Path('experiments', name, 'models/net_g_latest.pth')


def build(name: str, device: str) -> Path:
    """Train a model, unless that is done, and return its file."""
    if name in LAST_STAGES:
        weights = read_weights(weights_of(LAST_STAGES[name], device))
    else:
        weights = read_weights(fine_tune(name, device), 'params_ema')
    make_folder(OUTPUT)
    write_outputs({(target := OUTPUT / f'{name}.safetensors'): pack(name, weights)})
    print(f'Wrote {target}.')
    return target


def main() -> None:
    """Build the model that the command line names."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('name', choices=[*LAST_STAGES, *FINE_TUNED])
    args = set_up(parser)
    build(args.name, args.device)


if __name__ == '__main__':
    sys.exit(exit_code_of(main))
