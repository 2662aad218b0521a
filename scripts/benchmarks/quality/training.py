"""Prepares the data of an experiment, and trains it through BasicSR's script."""

import argparse
import re
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import yaml
from plan import Experiment
from tables import Row

from dlvr_plugin.core.filesystem.files import make_folder
from dlvr_plugin.core.filesystem.outputs import write_outputs
from dlvr_plugin.core.filesystem.regular_files import hash_file
from dlvr_plugin.tools.scoring.parts import digest_of
from dlvr_plugin.weights.model_zoo import LOSS_NETWORK, resolve_weights

sys.path.insert(0, str(Path(__file__).parents[2] / 'bundled_model'))
sys.path.insert(0, str(Path(__file__).parents[2] / 'bundled_model' / 'edvr_s'))
from basicvsr_data import prepare_training
from build_model import pretraining_of, run_module
from fine_tuning_data import write_clean_clips, write_clips
from material import DATA, fetch_material


def _prepare_data(opt: Mapping[str, Any], host: str) -> None:
    if opt['datasets']['train']['type'] == 'CachedBasicVSRDataset':
        prepare_training(host)
    elif not Path(opt['datasets']['train']['dataroot_lq']).exists():
        fetch_material(host)
        run = pretraining_of(opt['path']['pretrain_network_g'])
        if run.task == 'sr':
            words = [clips := write_clean_clips(DATA, run), clips.with_suffix('.lmdb'), '--degradation', 'BI']
        else:
            words = write_clips(DATA, run)
        run_module('dlvr_plugin.cli', 'data', 'prepare', *words)


def train(row: Experiment, seed: int, args: argparse.Namespace) -> Path:
    """Finish a run, unless that is done, and return its folder. Runs with the same inputs share a folder."""
    opt = row.options_for(seed)
    loss = opt['train'].get('perceptual_opt') or {}
    if row.t:
        loss['path'] = (train(Experiment(file=row.t), 0, args) / 'models/net_t_latest.pth').as_posix()
    weights = [hash_file(resolve_weights(each)) for each in (opt['path']['pretrain_network_g'], LOSS_NETWORK)]
    folder = Path('experiments', f'benchmark_{digest_of([opt, weights])[:12]}')
    if not (folder / 'models/net_g_latest.pth').exists():
        _prepare_data(opt, args.mirror)
        if loss.get('type') == 'LPIPSLoss' and args.lpips_weights:
            loss['weights'] = str(args.lpips_weights)
        opt |= {'name': folder.name, 'num_gpu': int(args.device == 'cuda')}
        make_folder(folder.parent)
        write_outputs({(file := folder.with_suffix('.yml')): yaml.safe_dump(opt, sort_keys=False).encode()})
        run_module('basicsr.train', '-opt', file, '--auto_resume')
    return folder


def logged_losses(experiment: Path) -> list[Row]:
    """Return the losses and accuracies in the logs of BasicSR's script. A resumed run's values replace earlier ones."""
    rows: dict[int, Row] = {}
    for log in sorted(experiment.glob('train_*.log')):
        for text, values in re.findall(r'iter: *([\d,]+), lr.*\] (.*)', log.read_text(encoding='utf-8')):
            iteration = int(text.replace(',', ''))
            rows[iteration] = {'iteration': iteration, **dict(re.findall(r'(\w+): (\S+)', values))}
    return [rows[iteration] for iteration in sorted(rows)]
