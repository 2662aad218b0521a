"""Rebuild one of the edvr-s models or a control, and write it to experiments/edvr_s/NAME.safetensors.

edvr-s-pixel is the last stage of pretrain.py. The others fine-tune the shipped edvr-s-pixel with BasicSR's script, on
an LMDB dataset of the same material (2 GB with its frames). The command downloads the data. Run it again to resume.
"""

import argparse
import json
import os
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path

import numpy as np
from material import DATA
from pretrain import HERE, OUTPUT, RUNS, set_up, weights_of
from safetensors.torch import save
from torch import Tensor
from training_windows import TrainingWindows, read_clips

from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.filesystem.files import atomic_folder
from dlvr_plugin.core.filesystem.outputs import write_outputs
from dlvr_plugin.core.progress_bar import progress_bar
from dlvr_plugin.data.preparation.build import write_clip
from dlvr_plugin.weights.checkpoint import DESCRIPTION, describe_network, read_weights

PIXEL, LAST_STAGE = 'edvr-s-pixel', 'sr_stage_4'
# The option file of each fine-tuned model, and the changes to it.
FINE_TUNED = {
    'edvr-s-learned': ('train_EDVR_S_learned.yml',),
    'edvr-s-paper': ('train_EDVR_S_paper.yml',),
    'control-l1': ('train_EDVR_S_learned.yml', 'train:perceptual_opt=~'),
    'control-paper': ('train_EDVR_S_paper.yml', 'train:perceptual_opt=~'),
}


def write_clips(data: Path, count: int = 2000) -> None:
    """Write five-frame training clips to the folder filmed, and the centers of the validation clips to val_crops."""
    if not (data / 'filmed').exists():
        windows = TrainingWindows(data, 'sr', 160, RUNS[LAST_STAGE].typical_speed)
        with atomic_folder(data / 'filmed') as partial:
            for index in progress_bar(range(count), desc='Filming', unit='clip'):
                clip = windows.sample(np.random.default_rng([100, index]))['gt']  # no stage has this seed
                write_clip(partial / f'{index:04d}', clip.mul(255).round().byte().flip(1).permute(0, 2, 3, 1).numpy())
    if not (data / 'val_crops').exists():
        with atomic_folder(data / 'val_crops') as partial:
            for name, frames in read_clips(data / 'val').items():
                write_clip(partial / name, frames[:, 24:216, 84:340, ::-1])


def pack(name: str, weights: Mapping[str, Tensor]) -> bytes:
    """Return a safetensors file with float16 weights and their architecture."""
    description = describe_network({'name': name, 'scale': 4, 'network_g': RUNS[LAST_STAGE].network}, 'net_g')
    return save(
        {key: each.half().contiguous() for key, each in weights.items()}, {DESCRIPTION: json.dumps(description)}
    )


def fine_tune(name: str, device: str) -> Path:
    """Prepare the dataset and train, unless that is done. Return the last checkpoint."""
    write_clips(DATA)
    os.environ['DLVR_ROOT'] = os.getcwd()
    file, *changes = FINE_TUNED[name]
    changes += [f'name={name}', f'num_gpu={int(device == "cuda")}']
    for words in (
        ['dlvr_plugin.cli', 'data', 'prepare', DATA / 'filmed', DATA / 'filmed.lmdb', '--degradation', 'BI'],
        [
            'basicsr.train',
            '-opt',
            HERE.parents[2] / 'options/published' / file,
            '--auto_resume',
            '--force_yml',
            *changes,
        ],
    ):
        if code := subprocess.call([sys.executable, '-m', *map(str, words)]):
            sys.exit(code)
    return Path('experiments', name, 'models/net_g_latest.pth')


def main() -> None:
    """Build the model that the command line names."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('name', choices=[PIXEL, *FINE_TUNED])
    args = set_up(parser)
    if args.name == PIXEL:
        weights = read_weights(weights_of(LAST_STAGE, args.device))
    else:
        weights = read_weights(fine_tune(args.name, args.device), 'params_ema')
    write_outputs({(target := OUTPUT / f'{args.name}.safetensors'): pack(args.name, weights)})
    print(f'Wrote {target}.')


if __name__ == '__main__':
    sys.exit(exit_code_of(main))
