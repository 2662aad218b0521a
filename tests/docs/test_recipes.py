"""Applies the recipes in CONTRIBUTING.md to a copy of the package."""

import json
import os
import re
import shutil
import subprocess
import sys

import pytest

from tests.conftest import make_clip
from tests.docs.pages import REPOSITORY
from tests.helpers import read_options, write_options
from tests.import_layers import wrong_imports
from tests.warm_python import run_python

PAGE = REPOSITORY / '.github/CONTRIBUTING.md'
STEPS = re.findall(r'<!-- (file|line): (\S+) -->\n```python\n(.*?)```', PAGE.read_text(encoding='utf-8'), re.DOTALL)
RECIPES = ('architecture', 'metric', 'dataset', 'model')


@pytest.fixture(scope='module')
def checkout(tmp_path_factory):
    """A copy of the package with all recipes applied."""
    root = tmp_path_factory.mktemp('checkout')
    shutil.copytree(REPOSITORY / 'dlvr_plugin', root / 'dlvr_plugin', ignore=shutil.ignore_patterns('__pycache__'))
    for kind, name, code in STEPS:
        path = root / name
        assert path.exists() == (kind == 'line'), name
        path.write_text((path.read_text(encoding='utf-8') if kind == 'line' else '') + code, encoding='utf-8')
    shutil.copy(REPOSITORY / 'pyproject.toml', root)
    return root


def start(checkout, *arguments, code=0):
    """Run a command in the copy and return its output."""
    environment = {**os.environ, 'PYTHONPATH': str(checkout), 'DLVR_ROOT': str(checkout), 'OMP_NUM_THREADS': '1'}
    done = run_python(arguments, cwd=checkout, env=environment)
    output = done.stdout + done.stderr
    assert done.returncode == code, output[-3000:]
    return output


def options(checkout):
    """Write an option file that uses the recipes' classes, and return its options and path."""
    opt = read_options(REPOSITORY / 'options/demo/2_discriminative_space.yml')
    opt.update(name='recipes', num_gpu=0, host_model='SmoothModel')
    opt['network_g'] = {'type': 'ResidualNet', 'num_feat': 8, 'upscale': 4}
    opt['datasets']['train'] = {
        'name': 'noise',
        'type': 'NoiseDataset',
        'num_frame': 3,
        'gt_size': 32,
        'num_worker_per_gpu': 0,
        'batch_size_per_gpu': 2,
    }
    opt['path']['pretrain_network_g'] = None
    opt['train'].update(smoothness=0.5, init_t_iters=1, total_iter=2)
    opt['train']['discriminative_opt']['random_shift'] = 0  # the crops are small
    opt['logger'].update(print_freq=1, use_tb_logger=False)
    return opt, write_options(opt, checkout / 'recipes.yml')


def test_each_recipe_is_one_file_and_at_most_one_line():
    assert re.fullmatch(f'(file(line)?){{{len(RECIPES)}}}', ''.join(kind for kind, _, _ in STEPS))
    assert re.findall(r'^### Add an? (\w+)$', PAGE.read_text(encoding='utf-8'), re.MULTILINE) == list(RECIPES)
    assert all(code.count('\n') == 1 for kind, _, code in STEPS if kind == 'line')


def test_recipes_pass_lint_and_import_rules(checkout):
    assert wrong_imports(checkout / 'dlvr_plugin') == []
    pytest.importorskip('ruff')
    files = [name for kind, name, _ in STEPS if kind == 'file']
    subprocess.run([sys.executable, '-m', 'ruff', 'check', *files], cwd=checkout, check=True)
    subprocess.run([sys.executable, '-m', 'ruff', 'format', '--check', *files], cwd=checkout, check=True)


@pytest.mark.slow
def test_arch_dataset_and_model_train_together(checkout):
    _, path = options(checkout)
    output = start(checkout, '-m', 'dlvr_plugin.train', '-opt', path)
    assert re.search(r'iter:\s+2\b.*l_g_content', output), output[-2000:]
    assert (checkout / 'experiments/recipes/models/net_g_latest.pth').is_file()


@pytest.mark.slow
def test_misspelled_recipe_options_are_rejected(checkout):
    opt, path = options(checkout)
    opt['network_g']['num_fea'] = opt['network_g'].pop('num_feat')
    opt['train']['smoothnes'] = opt['train'].pop('smoothness')
    opt['datasets']['train']['num_frames'] = opt['datasets']['train'].pop('num_frame')
    write_options(opt, path)
    output = start(checkout, '-m', 'dlvr_plugin.cli', 'options', 'check', path, code=1)
    for wrong, right in (('num_fea', 'num_feat'), ('smoothnes', 'smoothness'), ('num_frames', 'num_frame')):
        assert re.search(rf'\.{wrong}: .*Did you mean {right}\?', output), output


@pytest.mark.slow
def test_recipe_metric_works_in_evaluate(checkout):
    for name, seed in (('gt', 0), ('result', 1)):
        make_clip(checkout / name / 'clip', 3, (32, 48), seed=seed)
    flags = ('--metrics', 'mean_error', '--skip-frames', 0, '--jobs', 1, '--out', 'out')
    output = start(checkout, '-m', 'dlvr_plugin.cli', 'evaluate', '--gt', 'gt', '--results', 'ours=result', *flags)
    assert 'Error↓' in output
    content = json.loads((checkout / 'out/metrics.json').read_text(encoding='utf-8'))
    assert 10 < content['methods']['ours']['mean']['mean_error'] < 100
