"""Problems of the user's machine are reported with their cause and fix, and not as bugs."""

import sys
from unittest.mock import Mock

import pytest
import torch

from dlvr_plugin.basicsr_integration.scripts import script_errors
from dlvr_plugin.core import system
from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.system import gpus_of_run, requesting_gpus, resolve_devices
from dlvr_plugin.core.torch_builds import Card, describe_fix
from dlvr_plugin.options.error_context import naming_sections
from tests.warm_python import run_python

NO_KERNEL = 'CUDA error: no kernel image is available for execution on the device\nCompile with TORCH_USE_CUDA_DSA'
ERRORS = {
    NO_KERNEL: 'CUDA 12.6',
    'cuDNN error: CUDNN_STATUS_NOT_SUPPORTED_ARCH_MISMATCH': 'CUDA_VISIBLE_DEVICES',
    "backend='inductor' raised:\nInvalidCxxCompiler: No working C++ compiler found in cpp.cxx: (None, 'g++')": 'g++',
    'RuntimeError: Compiler: cl is not found.': 'cl is not found',
    'Failed to find C compiler. Please specify via CC environment variable.': 'via CC',
    'C++ compile error\nmain.cpp:9:10: fatal error: Python.h: No such file or directory': 'Python.h',
    'Cannot find a working triton installation. Either the package is not installed': 'docs/platforms.md',
    'Found Tesla P100 which is too old to be supported by the triton GPU compiler': 'without --compile',
    'torch.compile is not supported on Python 3.14+': 'Python 3.14',
}


@pytest.fixture(autouse=True)
def _no_real_cards(monkeypatch):
    monkeypatch.setattr('dlvr_plugin.core.system.find_cards', list)


@pytest.mark.parametrize(('text', 'fix'), ERRORS.items(), ids=range(len(ERRORS)))
def test_commands_and_basicsr_scripts_report_the_fix(text, fix, host_log, monkeypatch):
    error, misattributed = RuntimeError(text), InvalidValueError('The generator does not accept this input.')
    misattributed.__cause__ = error
    assert exit_code_of(Mock(side_effect=error)) == exit_code_of(Mock(side_effect=misattributed)) == 1
    monkeypatch.setattr(sys, 'excepthook', sys.__excepthook__)
    script_errors.shorten_user_errors()
    sys.excepthook(RuntimeError, error, None)
    assert [fix in message and 'bug' not in message for message in host_log] == [True] * 3
    with pytest.raises(InvalidValueError) as caught, naming_sections(Mock()):
        raise error
    assert fix in str(caught.value)


def test_error_that_is_its_own_cause_is_classified(host_log):
    error = RuntimeError('shapes differ')
    error.__cause__ = error
    assert exit_code_of(Mock(side_effect=error)) == 1
    assert 'bug' in host_log[-1]


@pytest.mark.slow
@pytest.mark.posix('compiler lookup')
def test_compiling_without_a_compiler_reports_the_fix(tmp_path, monkeypatch):
    monkeypatch.setenv('CXX', str(tmp_path / 'missing'))
    monkeypatch.setenv('TORCHINDUCTOR_CACHE_DIR', str(tmp_path))
    code = (
        'import torch; from dlvr_plugin.core.command import exit_code_of; '
        'exit(exit_code_of(lambda: torch.compile(lambda x: x.sin() + 1)(torch.ones(3))))'
    )
    done = run_python(['-c', code], warm=False)
    assert done.returncode == 1
    assert 'No working C++ compiler' in done.stderr
    assert 'Traceback' not in done.stderr


@pytest.mark.parametrize(
    ('status', 'expected'),
    [
        ('CUDNN_STATUS_ALLOC_FAILED', True),
        ('CUBLAS_STATUS_ALLOC_FAILED', True),
        ('CUDNN_STATUS_INTERNAL_ERROR_DEVICE_ALLOCATION_FAILED', True),
        ('CUDNN_STATUS_INTERNAL_ERROR_HOST_ALLOCATION_FAILED', True),
        ('CUDNN_STATUS_INTERNAL_ERROR', False),
    ],
)
def test_allocation_failures_of_cudnn_8_and_9_are_out_of_memory(status, expected):
    assert system.is_out_of_memory(RuntimeError(f'cuDNN error: {status}')) == expected


@pytest.fixture
def gpu(monkeypatch):
    """Simulate one GPU and a CUDA 13 build. The returned function sets the GPU's capability and its kernel error."""
    monkeypatch.setattr(torch.cuda, 'is_available', lambda: True)
    monkeypatch.setattr(torch.cuda, 'device_count', lambda: 1)
    monkeypatch.setattr(torch.cuda, 'get_arch_list', lambda: ['sm_75', 'sm_80', 'sm_86', 'sm_120', 'compute_120'])

    monkeypatch.setattr(torch.version, 'cuda', '13.0')

    def install(capability, error):
        monkeypatch.setattr(torch.cuda, 'get_device_capability', lambda index: capability)
        monkeypatch.setattr(torch, 'ones', Mock(side_effect=error))

    system._kernel_problem.cache_clear()
    yield install
    system._kernel_problem.cache_clear()


@pytest.mark.parametrize('capability', [(6, 1), (7, 0)])
def test_unsupported_gpu_falls_back_to_cpu_unless_it_is_requested(gpu, capability, host_log):
    gpu(capability, RuntimeError(NO_KERNEL))
    assert system.choose_device(None, '--devices') == 'cpu'
    assert 'CUDA 12.6' in host_log[-1]
    assert 'CUDA 12.6' in system.name_device(torch.device('cpu'))
    with pytest.raises(InvalidValueError, match='--devices cuda:0 .*CUDA 12.6'):
        system.choose_device('cuda:0', '--devices')


@pytest.mark.parametrize(
    ('capability', 'error'),
    [((8, 9), AssertionError('needs no probe')), ((13, 0), None), ((13, 0), RuntimeError('CUDA out of memory'))],
)
def test_supported_gpu_is_selected(gpu, capability, error):
    gpu(capability, error)
    assert system.choose_device(None, '--devices') == system.choose_device('cuda', '--devices') == 'cuda'


@pytest.mark.parametrize(
    ('parsed', 'wanted', 'expected'), [(1, 'auto', 0), (1, None, 0), ('auto', 'auto', 0), (0, 0, 0)]
)
def test_automatic_count_excludes_an_unsupported_gpu(gpu, parsed, wanted, expected):
    gpu((6, 1), RuntimeError(NO_KERNEL))
    assert len(resolve_devices(opt := {'num_gpu': parsed}, wanted)) == (wanted != 0)
    assert opt['num_gpu'] == expected


def test_choice_of_a_fork_is_kept_and_a_request_ends_with_its_run(gpu, monkeypatch):
    gpu((8, 6), None)
    assert (resolve_devices(opt := {'num_gpu': 0}, 'auto'), opt) == ([], {'num_gpu': 0})
    optimizer = torch.optim.Adam([torch.zeros(1, requires_grad=True)])
    monkeypatch.setattr(torch.cuda, 'is_current_stream_capturing', pytest.fail)
    monkeypatch.setattr(torch.accelerator, 'current_stream', pytest.fail)
    with requesting_gpus(0):
        optimizer.step()
        assert gpus_of_run() == 0
    assert gpus_of_run() == 1


def test_equal_gpus_are_probed_once(gpu, monkeypatch):
    gpu((13, 0), None)
    monkeypatch.setattr(torch.cuda, 'device_count', lambda: 8)
    assert (system.count_usable_gpus(), torch.ones.call_count) == (8, 1)


def test_one_unsupported_gpu_rules_out_data_parallel(gpu, monkeypatch):
    gpu(None, RuntimeError(NO_KERNEL))
    monkeypatch.setattr(torch.version, 'cuda', '13.2')
    monkeypatch.setattr(torch.cuda, 'device_count', lambda: 3)
    monkeypatch.setattr(torch.cuda, 'get_device_capability', [(12, 0), (12, 0), (6, 1)].__getitem__)
    (warning,) = resolve_devices(opt := {'num_gpu': 3}, 'auto')
    assert (opt['num_gpu'], 'skip GPU 2' in warning, 'pip' in warning) == (1, True, False)
    with pytest.raises(InvalidValueError, match='num_gpu is 2'):
        resolve_devices({'num_gpu': 2}, 2)


def test_amd_gpus_with_one_capability_are_probed_separately(gpu, monkeypatch):
    gpu((10, 3), RuntimeError('HIP error: invalid device function'))
    monkeypatch.setattr(torch.version, 'hip', '7.2')
    monkeypatch.setattr(torch.cuda, 'device_count', lambda: 2)
    monkeypatch.setattr(torch.cuda, 'get_arch_list', lambda: ['gfx1030'])
    monkeypatch.setattr(torch.cuda, 'get_device_properties', lambda index: Mock(gcnArchName=f'gfx103{6 * index}'))
    assert system.count_usable_gpus() == 1


@pytest.mark.parametrize(('capability', 'advice'), [(11.0, 'cu130'), (8.7, 'JetPack')])
def test_only_jetson_thor_gets_the_standard_build(monkeypatch, capability, advice):
    monkeypatch.setattr('platform.release', lambda: '6.8.12-tegra')
    monkeypatch.setattr('platform.machine', lambda: 'aarch64')
    assert advice in describe_fix([Card(580, capability)])
