"""Fine-tune BasicSR's official EDVR-M with the paper's method, and print the results next to the paper's Table 2.

Run it after dlvr register, in the folder that contains datasets/REDS and datasets/REDS4 (see docs/train.md). If
datasets/Vid4 exists, it is also tested. The script downloads the EDVR and LPIPS weights. An interrupted run resumes.
"""

import argparse
import json
import os
import re
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path

from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.errors import DataError, InvalidValueError, UserError
from dlvr_plugin.core.filesystem.regular_files import hash_file, read_json
from dlvr_plugin.core.platforms import IS_WINDOWS
from dlvr_plugin.core.system import count_usable_gpus
from dlvr_plugin.metrics.lpips_metric import LpipsDistance
from dlvr_plugin.options.yaml_reader import force, read_file
from dlvr_plugin.tools.scoring.evaluation_file import read_evaluation
from dlvr_plugin.weights.model_zoo import install_model

OPTIONS = Path(__file__).resolve().parents[1] / 'options'
RUN = 'train_EDVR_M_x4_SR_REDS4_DiscriminativeSpace'
TRIAL_ITERS = 100  # a run with fewer iterations is a trial, and gets its own name
DECIMALS = {'lpips': 4, 'tof': 4, 'psnr': 2, 'ssim': 4}
PAPER = {  # Table 2, in the order of DECIMALS
    'REDS4': {'pretrained': (0.2036, 3.4420, 30.88, 0.8653), 'fine-tuned': (0.1302, 2.8532, 29.81, 0.8447)},
    'Vid4': {'pretrained': (0.2354, 0.0545, 25.86, 0.8080), 'fine-tuned': (0.1581, 0.0568, 25.13, 0.7832)},
}
NOTE = """\
No row repeats one of the paper's experiments, so compare the changes, not the absolute values:
- Model: this is EDVR-M, trained on REDS. The paper does not name its variant. Its 25.86 dB on Vid4 suggests the
  seven-frame EDVR-L trained on Vimeo-90K, for which BasicSR's model zoo lists 25.83 dB.
- Clips: the paper's REDS rows are for val_sharp, on which the official weights were trained. These are for REDS4.
- tOF: the paper does not name its norm. This is the mean squared error, which matches the size of its values.
As a rough check, the model zoo lists 30.53 dB for the pretrained EDVR-M on REDS4."""


def python(*arguments: object, all_gpus: bool = False) -> None:
    """Run a module with this interpreter, and print its output to stderr."""
    command = [sys.executable, '-m', *map(str, arguments)]
    print('$', *command, file=sys.stderr, flush=True)
    environment = {**os.environ, 'DLVR_ROOT': os.getcwd()}
    if not all_gpus:  # without a launcher, BasicSR multiplies the batch size by the number of visible GPUs
        environment['CUDA_VISIBLE_DEVICES'] = os.environ.get('CUDA_VISIBLE_DEVICES', '0').split(',')[0]
    if IS_WINDOWS:  # several Windows builds of PyTorch have no libuv
        environment.setdefault('USE_LIBUV', '0')
    if code := subprocess.run(command, stdout=sys.stderr, env=environment, check=False).returncode:
        raise UserError(f'The last command failed with exit code {code}. Fix its error, and run this script again.')


def train(weights: Path, args: argparse.Namespace) -> Path:
    """Fine-tune with BasicSR's script unless the run is complete, and return the final checkpoint."""
    document = read_file(file := OPTIONS / f'train/EDVR/{RUN}.yml')
    force(document, args.force_yml)
    total = int(document.value['train']['total_iter'])
    name = document.value['name'] + '_trial' * (total < TRIAL_ITERS)
    checkpoint = Path(f'experiments/{name}/models/net_g_latest.pth')
    record_settings(checkpoint, total, {'weights': hash_file(weights), 'force_yml': sorted(args.force_yml)})
    if not checkpoint.exists():
        command = ['basicsr.train', '-opt', file, '--auto_resume']
        if args.processes > 1:
            launcher = ('torch.distributed.run', '--standalone', f'--nproc_per_node={args.processes}', '-m')
            command = [*launcher, *command, '--launcher', 'pytorch']
        changes = [f'path:pretrain_network_g={weights}']
        changes += [f'val:metrics:lpips:weights={args.lpips_weights}'] if args.lpips_weights else []
        python(*command, '--force_yml', *changes, *args.force_yml, f'name={name}', all_gpus=args.processes > 1)
    return checkpoint


def record_settings(checkpoint: Path, total_iter: int, settings: Mapping[str, object]) -> None:
    """Save the settings beside the experiment, or raise InvalidValueError if it was trained with others."""
    experiment = checkpoint.parents[1]
    file = experiment.with_name(f'{experiment.name}.json')  # BasicSR would archive an existing experiment folder
    has_started = any(checkpoint.parent.glob('net_g_*.pth'))
    before = read_json(file) if has_started and file.exists() else settings
    # While the run is incomplete, resuming decides which options may change.
    keys = ('weights', 'force_yml') if checkpoint.exists() else ('weights',)
    changes = [f'--{key} {before[key]} instead of {settings[key]}' for key in keys if before[key] != settings[key]]
    totals = re.findall(r'Total epochs: \d+; iters: (\d+)', read_logs(experiment))
    if checkpoint.exists() and totals and int(totals[-1]) != total_iter:
        changes.append(f'{totals[-1]} iterations instead of {total_iter}')
    if changes:
        raise InvalidValueError(
            f'{experiment} was trained with {", and ".join(changes)}. Repeat its arguments, or move it away to train '
            'again.'
        )
    file.parent.mkdir(exist_ok=True)
    file.write_text(json.dumps(settings), encoding='utf-8')


def read_logs(experiment: Path) -> str:
    """Return the training logs of an experiment, oldest first."""
    return ''.join(path.read_text('utf-8', 'replace') for path in sorted(experiment.glob('train_*.log')))


def describe_batch(experiment: Path) -> str:
    """Return the total batch size according to the training logs, because an earlier call may have trained the run."""
    found = re.findall(r'Batch size per gpu: (\d+)\s+World size \(gpu number\): (\d+)', read_logs(experiment))
    sizes = dict.fromkeys(f'{int(batch) * int(number)} ({number} x {batch} per process)' for batch, number in found)
    return f'Total batch size: {", then ".join(sizes) or "not found in the training logs"}.'


def evaluate(dataset: str, checkpoints: Mapping[str, Path], flags: list[str]) -> dict[str, tuple[float, ...]]:
    """Test the checkpoints with BasicSR's script, and return their scores under the paper's protocol."""
    results, out = [], Path(f'results/paper_{dataset}')
    for method, checkpoint in checkpoints.items():
        name = f'{out.name}_{method}'
        changes = f'name={name}', f'path:pretrain_network_g={checkpoint}', 'path:param_key_g=params', 'val:metrics=~'
        python('basicsr.test', '-opt', OPTIONS / f'test/EDVR/test_EDVR_M_x4_SR_{dataset}.yml', '--force_yml', *changes)
        results.append(f'{method}=results/{name}/visualization/{dataset}')
    inputs = ('--gt', f'datasets/{dataset}/GT', '--results', *results)
    python(
        'dlvr_plugin.cli', 'evaluate', *inputs, '--metrics', *DECIMALS, '--tof-norm', 'squared', '--out', out, *flags
    )
    methods = read_evaluation(out)['methods']
    return {method: tuple(methods[method]['mean'][metric] for metric in DECIMALS) for method in checkpoints}


def table(found: Mapping[str, Mapping[str, tuple[float, ...]]]) -> str:
    """Format the scores on each test set as Markdown, with the paper's values in parentheses."""

    def cells(scores: Mapping[str, tuple[float, ...]]) -> dict[str, list[str]]:
        rows = {k: [f'{x:.{n}f}' for x, n in zip(v, DECIMALS.values(), strict=True)] for k, v in scores.items()}
        change = [
            f'{new - old:+.2f} dB' if metric == 'psnr' else f'{new / old - 1:+.1%}' if old else '-'
            for metric, old, new in zip(DECIMALS, scores['pretrained'], scores['fine-tuned'], strict=True)
        ]
        return rows | {'change': change}

    lines = [['Test set', 'EDVR', 'LPIPS', 'tOF (squared)', 'PSNR', 'SSIM'], ['---'] * 6]
    for dataset, scores in found.items():
        paper = cells(PAPER[dataset])
        for row, ours in cells(scores).items():
            lines.append([dataset, row, *(f'{a} ({b})' for a, b in zip(ours, paper[row], strict=True))])
    return ''.join(f'| {" | ".join(line)} |\n' for line in lines)


def reproduce(args: argparse.Namespace) -> None:
    """Run all steps and print the table."""
    if not all(Path('datasets/REDS4', part).is_dir() for part in ('GT', 'BIx4')):
        raise DataError(
            'datasets/REDS4/GT or BIx4 is missing. Put REDS in datasets/REDS, and run prepare_reds.sh and '
            'prepare_reds4.sh from scripts/data_preparation.'
        )
    if args.processes < 1:
        raise InvalidValueError(f'--processes must be at least 1, got {args.processes}.')
    LpipsDistance('alex', weights=args.lpips_weights)  # missing weights must not fail only after hours of training
    pretrained = args.weights or install_model('edvr-m-reds')
    checkpoints = {'pretrained': pretrained, 'fine-tuned': train(pretrained, args)}
    flags = ['--lpips-weights', str(args.lpips_weights)] if args.lpips_weights else []
    found = {name: evaluate(name, checkpoints, flags) for name in PAPER if Path('datasets', name, 'BIx4').is_dir()}
    print(f"\n{table(found)}\nParentheses contain the paper's values.")
    print(describe_batch(checkpoints['fine-tuned'].parents[1]), NOTE, sep='\n')


def main() -> int:
    """Parse the arguments and run the reproduction."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    gpus = max(count_usable_gpus(), 1)
    parser.add_argument('--processes', type=int, default=gpus, help='training processes (default: one per GPU)')
    parser.add_argument('--weights', type=Path, help='EDVR-M weights to start from (default: download the official)')
    parser.add_argument('--lpips-weights', type=Path, help="AlexNet weights (default: download torchvision's)")
    parser.add_argument(
        '--force_yml', nargs='+', default=[], metavar='KEY=VALUE', help='changes to the training options'
    )
    args = parser.parse_args()
    return exit_code_of(lambda: reproduce(args))


if __name__ == '__main__':
    sys.exit(main())
