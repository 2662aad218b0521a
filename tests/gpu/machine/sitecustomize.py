"""With this folder on PYTHONPATH, every Python process runs on the simulated machine that SIM_MACHINE names.

    1, 2, ...   That many GPUs, of which CUDA_VISIBLE_DEVICES can hide some.
    old-card    One GPU for which PyTorch has no kernels.
    old-driver  One GPU that is counted, although CUDA does not start.

Any real GPU is unused. The machine is installed as soon as PyTorch has been imported.
"""

import importlib.machinery
import importlib.util
import os
import shutil
import sys
from pathlib import Path


def load(name):
    """Load a module of the simulator by path, because importing the package ``tests`` would hide the GPUs."""
    spec = importlib.util.spec_from_file_location(name, Path(__file__).parents[1] / f'{name}.py')
    spec.loader.exec_module(module := sys.modules.setdefault(name, importlib.util.module_from_spec(spec)))
    return module


def install(machine):
    torch, which = sys.modules['torch'], shutil.which
    if (visible := os.environ.get('CUDA_VISIBLE_DEVICES')) in ('', '-1'):
        return
    if machine == 'old-driver':
        shutil.which = lambda name, *args, **kwargs: name if name == 'nvidia-smi' else which(name, *args, **kwargs)
        importlib.import_module('torchvision')  # it compares its CUDA version with the real one
        torch.version.cuda, torch.cuda.device_count, torch.cuda.is_available = '13.0', lambda: 1, lambda: False
        return
    importlib.import_module('torch._dynamo')  # it would query the driver if it were imported later
    count = 1 if machine == 'old-card' else int(machine)
    count = min(count, len(visible.split(','))) if visible else count
    load('simulated_device').install(count, has_kernels=machine != 'old-card')
    load('simulated_links').install()


class AfterTorch:
    @staticmethod
    def find_spec(name, path=None, target=None):
        if name != 'torch' or not (spec := importlib.machinery.PathFinder.find_spec(name)):
            return None
        execute = spec.loader.exec_module
        spec.loader.exec_module = lambda module: (execute(module), install(os.environ['SIM_MACHINE']))
        return spec


if os.environ.get('SIM_MACHINE') and __name__ == 'sitecustomize':
    if 'torch' in sys.modules:
        install(os.environ['SIM_MACHINE'])
    else:
        sys.meta_path.insert(0, AfterTorch)
