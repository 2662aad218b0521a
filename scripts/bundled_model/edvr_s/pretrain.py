"""Run pilots and pretraining stages of the small video networks, as runs.yml defines them.

The command downloads the data, and writes the weights and validation scores of each run to experiments/edvr_s/NAME.
A stage first trains the previous stage, unless its result is there. Run the command again to resume.

A virtual camera films 85 percent of the samples, with pans of up to 40 pixels per frame, zoom, rotation, occluding
layers, motion blur and cuts. The rest come from the real clips in docs/models.md. Early stages train a slim form of
EDVR, which equals the full network with some weights at zero.

In the super-resolution pilots, the widths 24, 32 and 40 and all other settings were within 0.11 dB, except that
training all weights instead of the slim form was 0.18 dB worse.
"""

import argparse
import sys
import time
from pathlib import Path

import cv2
import numpy as np
import torch
import yaml
from material import DATA, fetch_material
from pixel_training import PixelTraining, Run
from safetensors.torch import save
from validation_windows import HEADER, format_scores, score_windows, validation_windows

from dlvr_plugin.basicsr_integration.bug_fixes import apply_patches
from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.filesystem.folder_lock import FolderLock, lock_inside
from dlvr_plugin.core.filesystem.outputs import write_outputs
from dlvr_plugin.core.platforms import keep_freed_memory
from dlvr_plugin.core.progress_bar import progress_bar

HERE, OUTPUT = Path(__file__).resolve().parent, Path('experiments/edvr_s')
RUNS = {name: Run(**each) for name, each in yaml.safe_load((HERE / 'runs.yml').read_bytes()).items()}
_SECONDS_PER_CHECKPOINT = 180


def weights_of(name: str, device: str) -> Path:
    """Return the weights of a finished run, and train it if there are none."""
    train(name, device)
    return OUTPUT / name / 'weights.safetensors'


def train(name: str, device: str) -> None:
    """Start or resume a run, and write its results."""
    run, folder = RUNS[name], OUTPUT / name
    with FolderLock(lock_inside(folder), folder):
        resumes = (state := folder / 'latest.state').exists()
        training = PixelTraining(
            run, DATA, weights_of(run.start, device) if run.start and not resumes else None, device
        )
        if resumes:
            training.resume(state)
        with progress_bar(desc=name, total=100, initial=int(100 * training.progress), unit='%') as bar:
            while training.progress < 1:
                losses, deadline = [], time.monotonic() + _SECONDS_PER_CHECKPOINT
                while training.progress < 1 and time.monotonic() < deadline:
                    losses.append(training.step())
                    pixel, offset = np.mean(losses[-100:], 0)
                    bar.set_postfix(iteration=str(training.iteration), pixel=pixel, offset=offset, refresh=False)
                    bar.update(int(100 * training.progress) - bar.n)
                training.save(state)
        write_results(name, training)


def write_results(name: str, training: PixelTraining) -> None:
    """Write the EMA weights in float16, and their validation scores."""
    net, folder = training.averaged, OUTPUT / name
    weights = {key: value.half().contiguous().cpu() for key, value in net.state_dict().items()}
    net.load_state_dict(weights)
    scores = score_windows(lambda lq: net(lq.to(training.device)), validation_windows(DATA, training.run.task))
    table = HEADER + format_scores(name, scores, training.iteration, training.cpu_minutes)
    write_outputs({folder / 'weights.safetensors': save(weights), folder / 'validation.csv': table.encode()})
    psnr, repeated = np.array(list(scores.values())).T
    print(
        f'{name}: {psnr.mean():.2f} dB after {training.iteration} iterations, and {repeated.mean():.2f} dB with the '
        f'center frame repeated. The smallest gain from the neighbors is {min(psnr - repeated):+.2f} dB.',
        flush=True,
    )


def set_up(parser: argparse.ArgumentParser) -> argparse.Namespace:
    """Parse the command line with the shared flags, configure the process and download the data."""
    parser.add_argument('--device', choices=['cpu', 'cuda'], default='cpu', help='default: one CPU core')
    parser.add_argument('--mirror', metavar='URL', help='host with the same paths as raw.githubusercontent.com')
    args = parser.parse_args()
    torch.set_num_threads(1)
    torch.set_flush_denormal(True)
    cv2.setNumThreads(1)
    keep_freed_memory()
    apply_patches()
    fetch_material(args.mirror)
    return args


def main() -> None:
    """Train the runs that the command line names."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('names', nargs='+', choices=RUNS, metavar='NAME', help=f'one of: {", ".join(RUNS)}')
    args = set_up(parser)
    for name in args.names:
        train(name, args.device)


if __name__ == '__main__':
    sys.exit(exit_code_of(main))
