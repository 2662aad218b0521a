"""Explanations for PyTorch errors caused by the machine's GPU, build tools or other processes, and not by a bug."""

import re

import torch

from dlvr_plugin.core.errors import with_causes
from dlvr_plugin.core.names import shorten
from dlvr_plugin.core.torch_builds import Card, describe_fix, find_cards, fitting_build

PYTORCH_BUILDS = 'https://pytorch.org/get-started/locally'

# The exception types are private and differ between PyTorch versions, and torch.compile wraps them as text.
_UNSUPPORTED_GPU = re.compile(
    'no kernel image is available|invalid device function|STATUS_(NOT_SUPPORTED_)?ARCH_MISMATCH'
    '|not compatible with devices with SM'
)
_CANNOT_COMPILE = (
    r'No working C\+\+ compiler|Compiler: .* is not found|Failed to find C compiler|OpenMP support not found'
    r'|Python\.h.{0,4}(No such file|file not found)|Cannot find a working triton|too old to be supported by the triton'
    r'|(torch\.compile|Dynamo) is not supported on Python'
)
_ADVICE = {
    _CANNOT_COMPILE: (
        'torch.compile does not work on this machine. Install what it requires (see docs/platforms.md), or run without '
        '--compile and train.compile.'
    ),
    'Connection (closed|reset) by peer|remote process exited': (
        'Another process of this run failed or was killed. Fix the error in its output, and resume with --auto_resume.'
    ),
    r'unable to (write to file|allocate shared memory.*) </torch_|(out of|insufficient) shared memory': (
        'The data loading processes have filled /dev/shm. Enlarge it (in Docker, with --shm-size), or lower '
        'num_worker_per_gpu. With 0 workers, it is not used.'
    ),
    'Expected to have finished reduction': (
        'Some parameters got no gradient during distributed training. Set find_unused_parameters: true.'
    ),
}


def explain_unsupported_gpu(error: BaseException) -> str:
    """Return the cause and the fix if an error means that PyTorch has no kernels for the GPU, and otherwise ''."""
    if not (match := _UNSUPPORTED_GPU.search(str(error))):
        return ''
    count = torch.cuda.device_count() if torch.cuda.is_available() else 0
    visible = (Card(None, major + minor / 10) for major, minor in map(torch.cuda.get_device_capability, range(count)))
    cards = [] if torch.version.hip else find_cards() or list(visible)
    fix = describe_fix(cards) if cards else f'Install a matching build from {PYTORCH_BUILDS}. Old cards need CUDA 12.6.'
    if cards and (build := fitting_build(cards)) and build.cuda == re.sub(r'^13\..*', '13.0', torch.version.cuda or ''):
        fix = 'It fits the newest card. Hide older cards with CUDA_VISIBLE_DEVICES, and rebuild any CUDA extensions.'
    return f'This build of PyTorch {torch.__version__} does not support the GPU ({match[0]}). {fix}'


def explain_machine_error(error: BaseException | None) -> str:
    """Return the cause and the fix if an error, or one of its causes, is a problem of the machine, and otherwise ''."""
    for cause in with_causes(error):
        if isinstance(cause, RuntimeError):
            if problem := explain_unsupported_gpu(cause):
                return f'{problem} To use the CPU, set the environment variable CUDA_VISIBLE_DEVICES to -1.'
            for pattern, advice in _ADVICE.items():
                if match := re.search(f'({pattern}).*', str(cause)):
                    return f'{advice} PyTorch reported: {shorten(match[0], 200)}'
    return ''
