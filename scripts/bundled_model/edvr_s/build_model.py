"""Rebuild a small model or a control, and write it to experiments/edvr_s/NAME.safetensors.

The edvr-s models and the controls upscale, and the ovd-s models deblur. A pixel model is the last stage of pretrain.py.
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
# The start of each fine-tuned model, its option file, and the changes to that file.
FINE_TUNED = {
    'edvr-s-learned': ('edvr-s-pixel', 'train_EDVR_S_learned.yml'),
    'edvr-s-paper': ('edvr-s-pixel', 'train_EDVR_S_paper.yml'),
    'control-l1': ('edvr-s-pixel', 'train_EDVR_S_learned.yml', 'train:perceptual_opt=~'),
    'control-paper': ('edvr-s-pixel', 'train_EDVR_S_paper.yml', 'train:perceptual_opt=~'),
    'ovd-s-learned': ('ovd-s-pixel', 'train_OVD_S_learned.yml'),
    'ovd-s-paper': ('ovd-s-pixel', 'train_OVD_S_paper.yml'),
    'ovd-s-joint': (
        'ovd-s-pixel',
        'train_OVD_S_paper.yml',
        'train:discriminative_opt:bn_statistics=joint',
        'network_t:color_init_scale=1',
    ),
    'ovd-s-l1': ('ovd-s-pixel', 'train_OVD_S_learned.yml', 'train:perceptual_opt=~'),
}


def pretraining_of(name: str) -> Run:
    """Return the last pretraining stage of a model."""
    return RUNS[LAST_STAGES[FINE_TUNED[name][0] if name in FINE_TUNED else name]]


def pack(name: str, weights: Mapping[str, Tensor], run: Run | None = None) -> bytes:
    """Return a safetensors file with float16 weights, and the architecture of ``run`` or else of the named model."""
    run = run or pretraining_of(name)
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
    start, file, *changes = FINE_TUNED[name]
    options = HERE.parents[2] / 'options/published' / file
    weights = bundled_file(start)
    check_origin(Path('experiments', name), [hash_file(weights), yaml.safe_load(options.read_bytes()), changes])
    changes += [f'name={name}', f'num_gpu={int(device == "cuda")}']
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
