"""Tests of the assignment of CPU cores and GPUs to parallel sweep runs."""

import pytest

from dlvr_plugin.cli.main import main
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.tools.sweep.scheduler import find_gpus, slot_environment


def test_parallel_runs_split_cores_and_gpus(monkeypatch):
    monkeypatch.setattr('os.cpu_count', lambda: 8)
    monkeypatch.delenv('OMP_NUM_THREADS', raising=False)
    assert slot_environment(0, 1, []) == {}
    assert slot_environment(1, 3, []) == {'OMP_NUM_THREADS': '2'}
    assert slot_environment(0, 9, []) == {'OMP_NUM_THREADS': '1'}
    assert slot_environment(1, 2, ['3', '5']) == {'CUDA_VISIBLE_DEVICES': '5', 'OMP_NUM_THREADS': '4'}
    monkeypatch.setenv('OMP_NUM_THREADS', '3')
    assert slot_environment(1, 2, []) == {}


def test_gpu_indices_respect_cuda_visible_devices(monkeypatch):
    monkeypatch.setattr('torch.cuda.device_count', lambda: 2)
    monkeypatch.setattr('dlvr_plugin.core.system._kernel_problem', lambda index: '')
    with pytest.raises(InvalidValueError, match='--gpus cuda:0'):  # counted, but the driver does not start
        find_gpus('0')
    monkeypatch.setattr('torch.cuda.is_available', lambda: True)
    monkeypatch.delenv('CUDA_VISIBLE_DEVICES', raising=False)
    assert find_gpus(None) == []
    assert find_gpus('1, 0') == ['1', '0']
    monkeypatch.setenv('CUDA_VISIBLE_DEVICES', '3,GPU-5d2a,-1,0')  # CUDA stops at the first invalid entry
    assert find_gpus('0,1') == ['3', 'GPU-5d2a']


@pytest.mark.parametrize(
    ('text', 'message'),
    [
        ('0,2', '--gpus 0,2: GPU 2 does not exist'),
        ('0,00', "--gpus must be .*'0,00'"),
        ('a', "--gpus must be .*'a'"),
    ],
)
def test_invalid_gpu_indices_are_rejected(monkeypatch, text, message):
    monkeypatch.setattr('torch.cuda.device_count', lambda: 2)
    with pytest.raises(InvalidValueError, match=message):
        find_gpus(text)


@pytest.mark.parametrize(
    ('words', 'message'),
    [(['--gpus', '0'], 'no GPUs'), (['--gpus', '0', '--cluster', 'slurm'], '--slurm gpus_per_node=1')],
)
def test_gpus_flag_is_validated_before_sweep_file_is_read(monkeypatch, host_log, words, message):
    monkeypatch.setattr('torch.cuda.device_count', lambda: 0)  # as on a cluster login node
    assert main(['sweep', 'run', 'sweep.yml', *words]) == 1
    assert message in ' '.join(host_log)
