"""Time whole training loops on one GPU: the plugin with its included option files, and unpatched BasicSR.

The plugin reads a synthetic stand-in for REDS at 720p. BasicSR reads frames that already have the size of the crops,
with more workers, so that decoding does not limit it. All networks have random weights. Each run is a process of its
own. They start together, which takes about 2 GiB of memory per run, and are then timed one at a time.
"""

import argparse
import json
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any, NamedTuple

import torch
import yaml
from arguments import output_file, write_json
from reds_stand_in import CLIPS, read_options, write_clips, write_datasets, write_weights
from stock_step import hardware, make_framework_importable

EDVR, MIXED = 'train_EDVR_M_x4_SR_REDS4_DiscriminativeSpace', 'train_EDVR_M_x4_SR_REDS4_mixed_losses'
BASICVSR = 'train_BasicVSR_x4_SR_REDS_DiscriminativeSpace'
VGG = {'type': 'PerceptualLoss', 'layer_weights': {'conv5_4': 1}, 'vgg_type': 'vgg19'}  # as in BasicSR's GAN files
ROWS: dict[str, tuple[str, dict[str, int]]] = {  # the option file, and the changes to its dataset
    'EDVR-M, batch 4': (EDVR, {}),
    'EDVR-M, batch 32': (EDVR, {'batch_size_per_gpu': 32, 'num_worker_per_gpu': 12}),
    'BasicVSR': (BASICVSR, {}),
    'Mixing': (MIXED, {}),
    'EDVR-M, batch 6 of 192 pixels': (EDVR, {'batch_size_per_gpu': 6, 'gt_size': 192}),
    'BasicVSR, 3 clips of 9 frames': (BASICVSR, {'batch_size_per_gpu': 3, 'num_frame': 9, 'gt_size': 192}),
}
COLUMNS: dict[str, tuple[str, dict[str, Any]]] = {  # the loop of timed_loop.py, and the changes to the section train
    'BasicSR': ('stock', {}),
    'BasicSR, bf16, compiled': ('stock compiled', {}),
    'plugin': ('script', {}),
    'plugin, no graph': ('script', {'cuda_graph': False}),
    'plugin, bf16': ('script', {'amp': 'bf16'}),
    'plugin, bf16, no graph': ('script', {'amp': 'bf16', 'cuda_graph': False}),
    'plugin, only T': ('script', {'init_t_iters': 100000}),
    'dlvr train': ('dlvr', {}),
}


class Run(NamedTuple):
    """One cell of the table."""

    name: str
    loop: str
    opt: dict[str, Any]


def _as_stock(opt: dict[str, Any]) -> None:
    """Replace the plugin's classes. The mixed losses become VGG19, and the paper's method only a pixel loss."""
    train, data = opt['train'], opt['datasets']['train']
    losses = {'pixel_opt': {'type': 'CharbonnierLoss'}} | ({'perceptual_opt': VGG} if 'perceptual_opt' in train else {})
    kept = ('optim_g', 'scheduler', 'total_iter', 'warmup_iter', 'ema_decay', 'flow_lr_mul')
    opt['train'] = {key: train[key] for key in kept if key in train} | losses
    opt['model_type'] = opt.pop('host_model', opt['model_type'])
    folder = f'crops_{data["gt_size"]}'
    data.update(dataroot_gt=f'{folder}/GT', dataroot_lq=f'{folder}/LQ', io_backend={'type': 'disk'}, pin_memory=True)
    data['num_worker_per_gpu'] = min(data['num_worker_per_gpu'] + 2, os.cpu_count())
    if opt['model_type'] == 'EDVRModel':
        data.update(type='REDSDataset', dataroot_flow=None)


def list_runs(pattern: str) -> Iterator[Run]:
    """Yield the runs whose name, ``ROW: COLUMN``, matches a regular expression."""
    for row, (file, data) in ROWS.items():
        for column, (loop, train) in COLUMNS.items():
            opt, name = read_options(file), f'{row}: {column}'
            if not re.fullmatch(pattern, name) or ('init_t_iters' in train and 'init_t_iters' not in opt['train']):
                continue
            opt.pop('val', None), opt['datasets'].pop('val', None)
            opt.update(name=re.sub(r'\W+', '_', name), num_gpu=int(torch.cuda.is_available()))
            opt['datasets']['train'] |= data
            opt['train'] |= {'total_iter': 130000} | ({'init_t_iters': 0} if 'network_t' in opt else {}) | train
            opt['logger']['save_checkpoint_freq'] = 5000
            opt['path']['pretrain_network_g'] = f'{opt["network_g"]["type"]}.pth'
            opt['network_g'] |= {'spynet_path': None} if 'spynet_path' in opt['network_g'] else {}
            if loop.startswith('stock'):
                _as_stock(opt)
            yield Run(name, loop, opt)


def prepare(runs: list[Run], root: Path) -> None:
    """Write the data and the weights that the runs need, unless they exist."""
    make_framework_importable()
    if not (root / 'datasets').exists():
        write_datasets(root)
    for _, loop, opt in runs:
        data = opt['datasets']['train']
        if loop.startswith('stock') and not (gt := root / data['dataroot_gt']).exists():
            write_clips(gt, root / data['dataroot_lq'], (data['gt_size'],) * 2, CLIPS)
        if not (weights := root / opt['path']['pretrain_network_g']).exists():
            write_weights(opt['network_g'], weights)


def measure(runs: list[Run], root: Path, seconds: float, script: Path) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield the name and the figures of each run. A failed run has its last lines of output as ``error``."""
    with ExitStack() as stack:
        started = []
        for name, loop, opt in runs:
            (file := root / f'{opt["name"]}.yml').write_text(yaml.safe_dump(opt), encoding='utf-8')
            log = stack.enter_context(file.with_suffix('.log').open('w+', encoding='utf-8'))
            streams: dict[str, Any] = {'stdin': subprocess.PIPE, 'stdout': subprocess.PIPE, 'stderr': log, 'text': True}
            command = [sys.executable, script, loop, file, str(seconds)]
            process = subprocess.Popen(command, cwd=root, env=os.environ | {'DLVR_ROOT': str(root)}, **streams)
            stack.callback(process.kill)
            started.append((name, process, log))
        for _, process, _ in started:
            next((line for line in process.stdout if line.startswith('ready')), None)
        for name, process, log in started:
            output = process.communicate('\n')[0]
            log.seek(0)
            lines = [line for line in output.splitlines() if line.startswith('{')]
            yield name, json.loads(lines[-1]) if lines else {'error': log.read()[-2000:]}


def describe(name: str, results: dict[str, dict[str, Any]]) -> str:
    """Return a line of the table: the median and the range of three rounds, the speedup and the reserved memory."""
    figures, stock = results[name], results.get(f'{name.partition(":")[0]}: BasicSR', {})
    if 'error' in figures:
        return f'{name} has failed:\n{figures["error"]}'
    low, median, high = figures['ms']
    speedup = f'{stock["ms"][1] / median:5.2f}x' if 'ms' in stock else ''
    return f'{name:56}{median:8.2f} ms ({low:.2f} to {high:.2f}) {speedup} {figures["gib"]:6.2f} GiB'


def main() -> None:
    """Run the benchmark, print a table, and optionally save the results as JSON."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    text = f'regular expression for "ROW: COLUMN" (default: %(default)s). Rows: {list(ROWS)}. Columns: {list(COLUMNS)}'
    parser.add_argument('runs', nargs='?', default='.*: (BasicSR|plugin|plugin, bf16)', help=text)
    parser.add_argument('--seconds', type=float, default=1.5, help='duration of each timing (default: %(default)s)')
    parser.add_argument('--json', type=output_file, help='save the results to this JSON file')
    args, results = parser.parse_args(), {}
    if not torch.cuda.is_available():
        parser.error('This benchmark requires an NVIDIA GPU. For a CPU, run step.py.')
    if not (runs := list(list_runs(args.runs))):
        parser.error(f'{args.runs} matches no run. See --help for the names.')
    print(machine := f'{hardware("cuda")}, PyTorch {torch.__version__}, {os.cpu_count()} cores')
    with tempfile.TemporaryDirectory() as folder:
        prepare(runs, Path(folder))
        for name, results[name] in measure(runs, Path(folder), args.seconds, Path(__file__).with_name('timed_loop.py')):
            print(describe(name, results), flush=True)
    if args.json:
        write_json(args.json, {'runs': results, 'hardware': machine})


if __name__ == '__main__':
    main()
