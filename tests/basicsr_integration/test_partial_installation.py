"""After ``pip install --no-deps`` next to BasicSR, the losses train, and missing packages are named."""

import pickle
import runpy
from collections import Counter
from importlib import metadata
from unittest.mock import Mock

import pytest
import setuptools
import torch
from packaging.requirements import Requirement

from dlvr_plugin.core import requirements, versions
from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.core.system import is_out_of_memory
from dlvr_plugin.weights.checkpoint import read_checkpoint
from tests.basicsr_integration.stock_runs import stock_options, weights_in
from tests.helpers import REPOSITORY, write_options
from tests.runs.training.runs import assert_equal, go_back_to

# Runs a module as if the packages that BasicSR does not require were not installed.
WITHOUT = """
import runpy, sys
from importlib.machinery import PathFinder
absent = 'av pydantic annotated_types psutil safetensors lpips spandrel matplotlib {more}'.split()
for name in [name for name in sys.modules if name.partition('.')[0] in absent]:
    del sys.modules[name]
find = PathFinder.find_spec
PathFinder.find_spec = lambda name, *args: None if name in absent else find(name, *args)
runpy.run_module(sys.argv.pop(1), run_name='__main__', alter_sys=True)
"""


@pytest.fixture
def partial(python):
    return lambda *words, more='', **options: python('-c', WITHOUT.format(more=more), *words, **options)


@pytest.mark.slow
def test_basicsr_script_trains_and_resumes_exactly(partial, clip_root, tmp_path):
    file = write_options(stock_options(clip_root, 'SRModel', 'perceptual_opt'), tmp_path / 'a.yml')
    assert 'could not be loaded' not in partial('basicsr.train', '-opt', file)
    expected = weights_in(tmp_path, 4)
    go_back_to(tmp_path, 'tiny', 2)
    partial('basicsr.train', '-opt', file, '--auto_resume')
    assert_equal(weights_in(tmp_path, 4), expected)


@pytest.mark.slow
@pytest.mark.parametrize(
    ('words', 'loss', 'package'),
    [
        ('basicsr.train', {'type': 'LPIPSLoss'}, 'lpips'),
        ('basicsr.train', {'type': 'LearnedPerceptualLoss', 'start': 'bundled'}, 'safetensors'),
        ('dlvr_plugin.cli train', {'type': 'LearnedPerceptualLoss'}, 'pydantic'),
    ],
)
def test_option_file_names_the_missing_package(partial, clip_root, tmp_path, words, loss, package):
    opt = stock_options(clip_root, 'SRModel', 'perceptual_opt')
    opt['train']['perceptual_opt'] = loss
    output = partial(*words.split(), '-opt', write_options(opt, tmp_path / 'a.yml'), code=1, DLVR_ROOT=str(tmp_path))
    assert f'pip install "{package}' in output
    assert 'Traceback' not in output


@pytest.mark.slow
def test_command_names_the_missing_package_without_basicsr_dependencies(partial):
    output = partial('dlvr_plugin.cli', 'options', 'table', more='yaml', code=1)
    assert 'pip install "pyyaml' in output
    assert 'Traceback' not in output


def test_failure_with_unsupported_version_names_the_package(monkeypatch, host_log):
    monkeypatch.setattr(metadata, 'requires', lambda name: ['torch>=2.6', 'onnx; extra == "onnx"'])
    monkeypatch.setattr(metadata, 'version', lambda name: '2.1.2+cu121')
    assert exit_code_of(Mock(side_effect=AttributeError('get_total_norm'))) == 1
    assert all(part in host_log[-1] for part in ('get_total_norm', 'torch 2.1.2', 'pip install "torch>=2.6"'))


def test_every_requirement_is_known(monkeypatch):
    found = {}
    monkeypatch.setattr(setuptools, 'setup', found.update)
    runpy.run_path(str(REPOSITORY / 'setup.py'))
    names = {Requirement(each).name for each in found['install_requires']}
    assert set(requirements.PACKAGES.values()) == names - {'setuptools'}


def test_training_state_is_read_without_running_code_in_older_pytorch(tmp_path, monkeypatch):
    def load(*args, weights_only=False, **options):
        if weights_only:
            raise pickle.UnpicklingError('Unsupported class collections.Counter')
        return torch_load(*args, weights_only=False, **options)

    torch_load, state = torch.load, {'milestones': Counter([5]), 'lr': 0.1, 'step': torch.tensor(2.0)}
    monkeypatch.setattr(torch, 'load', load)
    monkeypatch.setattr(versions, '_TORCH', (2, 1))
    monkeypatch.delenv('TORCH_FORCE_WEIGHTS_ONLY_LOAD', raising=False)
    torch.save(state, tmp_path / '2.state')
    assert read_checkpoint(tmp_path / '2.state') == state
    torch.save({'call': print}, tmp_path / '2.state')
    with pytest.raises(CheckpointError):
        read_checkpoint(tmp_path / '2.state')


def test_errors_are_classified_in_older_pytorch(monkeypatch):
    monkeypatch.delattr(torch, 'OutOfMemoryError')
    assert not is_out_of_memory(ValueError())
