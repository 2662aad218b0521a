"""Runs the commands of compare.py with the version of the plugin on PYTHONPATH, each in a forked process.

It reads one job per line, and prints its exit code. It must also work with earlier releases. If PYTHONPATH is empty,
each job imports BasicSR and its version of the plugin itself, so that it can use a fork, or run without the plugin.
"""

import contextlib
import gc
import importlib
import json
import os
import runpy
import signal
import socket
import sys
from typing import Any, NoReturn

import torch

_TIMEOUT = 300  # seconds
# Importing these once saves most of each command's time.
_PLUGIN = ('dlvr_plugin', 'basicsr', 'dlvr_plugin.train', 'dlvr_plugin.cli.restore_flags')
_LIBRARIES = ('torch._dynamo', 'torchvision', 'cv2', 'scipy.ndimage', 'scipy.stats')


def _refuse_network(*args: Any) -> NoReturn:
    raise socket.gaierror('the comparison is offline')


def _use_random_vgg() -> None:
    """Give BasicSR's perceptual loss seeded weights instead of downloading them."""
    vgg = importlib.import_module('torchvision.models.vgg')
    nets = {name: torch.nn.Module() for name in ('vgg16', 'vgg19')}
    torch.manual_seed(0)
    for (name, net), layout in zip(nets.items(), 'DE', strict=True):
        net.features = vgg.make_layers(vgg.cfgs[layout])
        setattr(vgg, name, lambda *args, net=net, **kwargs: net)
    with contextlib.suppress(ImportError):
        patch = importlib.import_module('dlvr_plugin.basicsr_integration.patches.weight_files')
        patch.read_published = lambda url: nets['vgg16' if 'vgg16' in url else 'vgg19'].state_dict()


def _choose_plugin(tree: str) -> None:
    """Import the plugin from a source tree, as its import hook would. Without a tree, keep it from being imported."""
    sys.path[:0] = [os.getcwd(), tree] if tree else [os.getcwd()]
    if tree:
        importlib.import_module('dlvr_plugin')
        return
    sys.modules['dlvr_plugin'] = None
    # BasicSR imports a function from this module, which torchvision 0.17 removed.
    sys.modules['torchvision.transforms.functional_tensor'] = sys.modules['torchvision.transforms.functional']


def _run(folder: str, plugin: str, module: str, words: list[str]) -> int:
    os.chdir(folder)
    os.environ['DLVR_ROOT'] = folder
    log = os.open('output.txt', os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    for stream in (1, 2):
        os.dup2(log, stream)
    signal.alarm(_TIMEOUT)
    sys.argv = [module, *words]
    try:
        if 'dlvr_plugin' not in sys.modules:
            _choose_plugin(plugin)
        runpy.run_module(module, run_name='__main__', alter_sys=True)
    except SystemExit as stop:
        return stop.code if isinstance(stop.code, int) else int(bool(stop.code))
    except Exception as error:
        sys.excepthook(type(error), error, error.__traceback__)
        return 1
    return 0


def main() -> None:
    """Serve until the input ends."""
    socket.getaddrinfo = _refuse_network
    has_plugin = bool(os.environ.get('PYTHONPATH'))
    for name in (*_PLUGIN * has_plugin, *_LIBRARIES):
        importlib.import_module(name)
    if has_plugin:
        _use_random_vgg()
    gc.freeze()
    for line in sys.stdin:
        if (child := os.fork()) == 0:
            code = _run(*json.loads(line))
            sys.stdout.flush()
            sys.stderr.flush()
            os._exit(code)
        print(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), flush=True)


if __name__ == '__main__':
    main()
