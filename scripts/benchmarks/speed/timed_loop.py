"""One process of training_loop.py, which times a training loop from the inside.

It prints a line when the run is built, and waits for a line of input. It then prints its figures as JSON, and exits.
"""

import json
import os
import runpy
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any

import psutil
import torch
from stock_step import make_framework_importable

_WARM_UP = 6  # iterations in which cuDNN chooses its algorithms, and the graph is captured
synchronize = torch.cuda.synchronize if torch.cuda.is_available() else lambda: None


def _iterations(seconds: float, at_least: int) -> Iterator[None]:
    start, count = time.perf_counter(), 0
    while count < at_least or time.perf_counter() - start < seconds:
        count += 1
        yield


def timeline(seconds: float, *, compiles: bool) -> Iterator[None]:
    """Advance by one step at the start of each iteration."""
    if compiles:  # compiling takes minutes, so it does not wait for its turn
        yield from _iterations(0, _WARM_UP)
    if torch.cuda.is_available():  # loads cuDNN
        torch.conv2d(*[torch.ones(8, 8, 8, 8, device='cuda', requires_grad=True)] * 2).sum().backward()
    print('ready', flush=True)
    sys.stdin.readline()
    yield from _iterations(0, _WARM_UP)
    if torch.cuda.is_available():  # cuDNN's search fills the memory
        torch.cuda.empty_cache()
        torch.cuda.reset_peak_memory_stats()
    yield from _iterations(seconds / 2, 2)  # uses up the batches that were loaded in advance
    rounds = []
    for _ in range(3):
        synchronize()
        start, count = time.perf_counter(), 0
        for _ in _iterations(seconds / 3, 2):
            count += 1
            yield
        synchronize()
        rounds.append(1000 * (time.perf_counter() - start) / count)
    reserved = torch.cuda.max_memory_reserved() / 2**30 if torch.cuda.is_available() else 0
    yield from report({'ms': sorted(rounds), 'gib': reserved})


def report(figures: dict[str, Any]) -> Iterator[None]:
    """Print the figures, and end the process without saving."""
    print(json.dumps(figures), flush=True)
    for worker in psutil.Process().children(recursive=True):
        worker.kill()
    os._exit(0)


def _call_before(owner: Any, name: str, action: Callable[..., object]) -> None:
    original = getattr(owner, name)
    setattr(owner, name, lambda *args, **kwargs: (action(*args), original(*args, **kwargs))[1])


def _with_autocast_and_compiler(model: Any) -> Any:
    compiled = torch.compile(torch.autocast(model.device.type, torch.bfloat16)(model.net_g.forward))
    model.net_g.forward = lambda lq: compiled(lq).float()
    return model


def main(loop: str, file: str, seconds: str) -> None:
    """Train with the option file. ``loop`` is 'stock', 'stock compiled', 'script' or 'dlvr'."""
    steps = timeline(float(seconds), compiles='compile' in loop)
    sys.argv[1:] = ['-opt', file]
    if loop == 'dlvr':
        from dlvr_plugin import train
        from dlvr_plugin.runs.training.progress import Progress

        _call_before(Progress, 'start_iteration', lambda _: next(steps))
        sys.exit(train.main(sys.argv[1:]))
    if loop.startswith('stock'):
        make_framework_importable()
    else:
        import dlvr_plugin  # noqa: F401
    import torchvision
    from basicsr.data.prefetch_dataloader import CPUPrefetcher

    vgg19 = torchvision.models.vgg.vgg19
    torchvision.models.vgg.vgg19 = lambda **_: vgg19()  # random weights take the same time
    _call_before(CPUPrefetcher, 'next', lambda _: next(steps))
    if loop.startswith('script'):
        runpy.run_module('basicsr.train', run_name='__main__', alter_sys=True)
        return
    from basicsr import train as script

    if loop == 'stock compiled':
        script.build_model = lambda opt, build=script.build_model: _with_autocast_and_compiler(build(opt))
    script.train_pipeline(os.getcwd())


if __name__ == '__main__':
    main(*sys.argv[1:])
