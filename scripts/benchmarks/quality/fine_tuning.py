"""Fine-tunes a task's generator with several losses, as a ``dlvr sweep``."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import yaml
from clip_sets import hash_images
from tasks import DATA, PHOTOS, START, VALIDATION, Task

from dlvr_plugin.cli.main import main as dlvr
from dlvr_plugin.core.filesystem.files import make_folder
from dlvr_plugin.core.filesystem.outputs import write_outputs
from dlvr_plugin.core.filesystem.regular_files import hash_file
from dlvr_plugin.tools.scoring.parts import digest_of
from dlvr_plugin.tools.sweep.sweep_folder import read_sweep

_BASE = 'options/published/train_PCARN_clean.yml'
_GENERATORS = 'scripts/benchmarks/quality/generators.py'


class Method(NamedTuple):
    """The ``perceptual_opt`` of a run, its length, and the modules that the loss needs."""

    loss: Mapping[str, Any] | None
    iterations: int
    imports: Sequence[str] = ()
    pixel_loss: Mapping[str, Any] | None = None  # replaces L1
    is_paper: bool = False  # train with the task's option file for the paper's method


class Model(NamedTuple):
    """A row of a table. Published weights have no seed and no iterations."""

    method: str
    weights: Path
    seed: int | None = None
    iterations: int = 0
    psnr_of: Path | None = None  # blend the result with the starting model's, to reach the PSNR of these weights


def _options(task: Task, method: Method) -> dict[str, Any]:
    if method.is_paper:
        return {
            'imports': [_GENERATORS],
            'train.init_t_iters': (only_t := method.iterations // 3),
            'train.total_iter': method.iterations,
            'train.scheduler.periods': [method.iterations - only_t],
            'train.perceptual_opt': method.loss,
        }
    cache = {
        'type': 'CachedFrameDataset',
        'name': task.name,
        'dataroot_gt': (DATA / task.name / 'train/input').as_posix(),
        'num_frame': 1,
        'num_worker_per_gpu': 0,
        'batch_size_per_gpu': 4,
        'dataset_enlarge_ratio': 20,
    }
    return {
        'imports': [_GENERATORS, *method.imports],
        'network_g': {'type': task.network},
        'path.pretrain_network_g': task.weights.as_posix(),
        'train.channels_last': True,
        'train.total_iter': method.iterations,
        'train.scheduler.periods': [method.iterations],
        'train.perceptual_opt': method.loss,
        'logger.print_freq': min(method.iterations, 25),
        **({'train.pixel_opt': method.pixel_loss} if method.pixel_loss else {}),
        **({'datasets.train': cache} if task.cached else {}),
        **task.options,
    }


def sweep_of(task: Task, methods: Mapping[str, Method], seeds: Sequence[int]) -> dict[str, Any]:
    """Return the sweep file. Its names contain digests, so a changed loss, dataset or checkpoint starts a new run."""
    folder, cases = DATA / task.name, {}
    inputs = hash_file(task.weights), hash_images(folder / 'train' if task.cached else PHOTOS / 'train')
    start = {'path.pretrain_network_g': '{adapted}/models/net_g_latest.pth'} if task.adaptation else {}
    for label, method in methods.items():
        code = [hash_file(Path(each)) for each in method.imports]
        name = f'{label} {method.iterations} {digest_of([method.loss, code])[:4]}'
        cases[name] = {'label': label, 'options': _options(task, method) | start}
        if method.is_paper:
            cases[name]['base'] = task.paper
    adapted = {'base': _BASE, 'seeds': 'shared', 'options': _options(task, Method(None, task.adaptation))}
    test = {
        'imports': [_GENERATORS],
        'network_g': {'type': task.network},
        'datasets.test.dataroot_gt': (folder / VALIDATION / 'gt').as_posix(),
        'datasets.test.cache': (folder / VALIDATION / 'input').as_posix(),
    }
    return {
        'name': f'benchmark_{task.name}_{digest_of(inputs)[:4]}',
        'base': _BASE,
        'seeds': list(seeds),
        'before': {'adapted': adapted} if task.adaptation else {},
        'cases': cases,
        'measure': {
            'test': 'options/published/test_BasicVSR_cached.yml',
            'options': test,
            'metrics': ['psnr'],
            'protocol': {'skip_frames': 0},
        },
    }


def fine_tune(task: Task, methods: Mapping[str, Method], seeds: Sequence[int], out: Path) -> list[Model]:
    """Train the runs that are not finished, and return the starting model followed by one model per method and seed."""
    content, file = sweep_of(task, methods, seeds), out / 'sweep.yml'
    make_folder(out)
    write_outputs({file: yaml.safe_dump(content, sort_keys=False).encode()})
    if code := dlvr(['sweep', 'run', str(file)]):
        raise SystemExit(code)
    sweep = read_sweep(Path('sweeps', content['name']))
    final = {run.name: sweep.experiment_folder(run) / 'models/net_g_latest.pth' for _, run in sweep.runs()}
    models = [Model(START, final[sweep.before[0].runs[seeds[0]].name] if task.adaptation else task.weights)]
    for label, method in methods.items():
        runs = sweep.named_cases[label].runs
        models += [Model(label, final[runs[seed].name], seed, method.iterations) for seed in seeds]
    return models
