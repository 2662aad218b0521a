"""Runs functions in a process that has a GPU: a real one with DLVR_TEST_GPU=1, and otherwise a simulated one."""

import multiprocessing
from concurrent.futures import ProcessPoolExecutor

import pytest
import torch

collect_ignore = ['machine']  # Python may already have imported another sitecustomize
IS_REAL = torch.cuda.is_available()
CAN_SIMULATE = hasattr(getattr(torch.utils, 'backend_registration', None), '_setup_privateuseone_for_python_backend')


def prepare(is_real):
    torch.backends.cudnn.allow_tf32 = False  # its 10-bit mantissa changes the pixel gradient by about 30%
    if not is_real:
        from tests.gpu.simulated_device import install

        install()


@pytest.fixture(scope='package', params=['real GPU' if IS_REAL else 'simulated GPU'])
def on_gpu():
    """A function that calls a module-level function in that process, and returns its result."""
    if not (IS_REAL or CAN_SIMULATE):
        pytest.skip(f'requires a GPU, because PyTorch {torch.__version__} cannot simulate one')
    with ProcessPoolExecutor(1, multiprocessing.get_context('spawn'), prepare, (IS_REAL,)) as pool:
        yield lambda function, *args: pool.submit(function, *args).result()
