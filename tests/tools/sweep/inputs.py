"""Sweep files, plans and training logs for tests that do not train."""

from dataclasses import replace
from pathlib import Path

import yaml
from torch.utils.tensorboard import SummaryWriter

from dlvr_plugin.tools.sweep.cases import make_plan
from dlvr_plugin.tools.sweep.sweep_file import read_sweep_file
from dlvr_plugin.tools.sweep.sweep_folder import Case, Measure, Run, Sweep


def write_scalars(sweep, case, seed, scalars):
    """Write TensorBoard logs for a run from values indexed by tag and then by iteration."""
    (run,) = (each.runs[seed] for each in sweep.cases if each.name == case)
    with SummaryWriter(str(sweep.tb_folder(run))) as writer:
        for tag, values in scalars.items():
            for step, value in values.items():
                writer.add_scalar(tag, value, step)


def write_file(root, **keys):
    (base := root / 'base.yml').write_text('name: base')
    content = {'name': 's', 'base': str(base), 'seeds': [0], 'measure': {'test': str(base), 'metrics': ['psnr']}}
    (root / 's.yml').write_text(yaml.safe_dump(content | keys, sort_keys=False))
    return root / 's.yml'


def plan(root, **keys):
    return make_plan(read_sweep_file(write_file(root, **keys)), root).sweep


def small_sweep(root: Path) -> Sweep:
    pretrain = Run(name='s_pre_shared', seed=0, experiment='s_pre_shared', needs=(), options={'name': 's_pre_shared'})
    result = replace(
        pretrain, name='s_Pretrained_shared', needs=('s_pre_shared',), test={'name': 's_Pretrained_shared'}
    )
    ours = {
        seed: Run(
            name=f's_Ours_seed{seed}',
            seed=seed,
            experiment=f's_Ours_seed{seed}',
            needs=('s_pre_shared',),
            options={'manual_seed': seed, 'train': {'betas': [0.9, 0.99]}},
            test={'name': f's_Ours_seed{seed}'},
        )
        for seed in (0, 7)
    }
    return Sweep(
        root=root.resolve(),
        name='s',
        seeds=(0, 7),
        reference='Ours',
        before=(Case(name='pre', slug='pre', runs={0: pretrain, 7: pretrain}),),
        cases=(
            Case(name='Pretrained', slug='Pretrained', runs={0: result, 7: result}),
            Case(name='Ours', slug='Ours', runs=ours),
        ),
        measure=Measure(metrics=('psnr', 'tof'), protocol={'skip_frames': 1}, all_checkpoints=True),
    )
