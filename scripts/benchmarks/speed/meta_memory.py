"""Count the peak of the live tensors of the learned loss and of the largest option files on the meta device.

This needs no GPU. It excludes cuDNN's workspace and the overhead of the allocator.
"""

import copy
import weakref
from collections.abc import Callable
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import torch
import yaml
from basicsr.models import build_model
from torch.utils._python_dispatch import TorchDispatchMode
from torch.utils._pytree import tree_leaves

from dlvr_plugin import LearnedPerceptualLoss
from dlvr_plugin.archs.detection import build_arch
from dlvr_plugin.basicsr_integration import apply_patches
from dlvr_plugin.basicsr_integration.patches import speedups
from dlvr_plugin.runs.training.freezing import freeze_generator

OPTIONS = Path(__file__).parents[3] / 'options/train'
DEBLURRING = 'EDVR/train_EDVR_L_deblur_REDS4_DiscriminativeSpace.yml'  # the file for DVD has the same sizes
RECURRENT = 'BasicVSR/train_BasicVSR_x4_SR_REDS_DiscriminativeSpace.yml'
empty = partial(torch.empty, device='meta')


class PeakMemory(TorchDispatchMode):
    """Records the largest total size of the storages that are alive at the same time."""

    def __init__(self) -> None:
        super().__init__()
        self.sizes: dict[int, int] = {}
        self.peak = 0

    def __torch_dispatch__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        """Run an operator, and count its new storages."""
        if '_fused_adam' in str(func):  # it works in place
            return None
        result = func(*args, **kwargs or {})
        for storage in (each.untyped_storage() for each in tree_leaves(result) if getattr(each, 'is_meta', False)):
            if id(storage) not in self.sizes:
                self.sizes[id(storage)] = storage.nbytes()
                weakref.finalize(storage, self.sizes.pop, id(storage))
        self.peak = max(self.peak, sum(self.sizes.values()))
        return result


def step(output: torch.Tensor) -> None:
    """Differentiate the L1 loss and the learned loss."""
    criterion, target = LearnedPerceptualLoss(), torch.empty_like(output)
    criterion._monitor._calls = 100  # the first calls check values, which the meta device does not have
    ((output - target).abs().mean() + criterion(output, target)).backward()


def run_basicvsr(name: str, *, validates: bool) -> None:
    """Take a training step, or restore a clip of REDS4."""
    opt = yaml.safe_load((OPTIONS / f'BasicVSR/train_{name}_REDS_LearnedLoss.yml').read_bytes())
    net, data = build_arch(opt['network_g']).to('meta'), opt['datasets']['train']
    vars(net)['check_if_mirror_extended'] = lambda clip: None  # it reads values
    freeze_generator(SimpleNamespace(opt={**opt, 'is_train': True}, net_g=net, get_bare_model=lambda net: net))
    held: list[Any] = [copy.deepcopy(net) for _ in range(3)]  # the EMA weights, and at most two moments of Adam
    if validates:
        length = opt['val']['chunk_frames'] + 2 * 10 if 'chunk_frames' in opt['val'] else 100  # with the overlap
        held.append(empty(length, 3, 720, 1280))
        with torch.no_grad():
            net(empty(1, length, 3, 180, 320))
    else:
        step(net(empty(data['batch_size_per_gpu'], data['num_frame'], 3, *[data['gt_size'] // 4] * 2)))


def run_papers_method(file: str, bn_statistics: str = 'per_sequence', *, validates: bool = False) -> None:
    """Take two alternating steps with an option file, and optionally deblur a 720p frame."""
    opt = yaml.safe_load((OPTIONS / file).read_bytes())
    opt['train']['discriminative_opt']['bn_statistics'] = bn_statistics
    opt['network_g'].pop('spynet_path', None)  # the weights' values do not matter
    for name in ('optim_g', 'optim_t'):
        opt['train'][name]['foreach'] = True  # the meta device has no fused Adam, which needs less memory
    apply_patches()
    speedups.install()
    model = build_model(copy.deepcopy(opt) | {'is_train': True, 'dist': False, 'num_gpu': 0, 'path': {}})
    model.device, model.opt['train'], data = torch.device('meta'), opt['train'], opt['datasets']['train']
    model.net_g.to('meta')
    vars(model.net_g)['check_if_mirror_extended'] = lambda clip: None  # BasicVSR's method reads values
    model.net_t.to('meta')
    model.setup_optimizers()
    frames = data['batch_size_per_gpu'], data['num_frame'], 3
    sizes = {'lq': data['gt_size'] // opt['scale'], 'gt': data['gt_size']}
    for _ in range(2):  # the second step also holds Adam's moments
        model.feed_data({key: empty(*frames, size, size) for key, size in sizes.items()})
        model.optimize_parameters(opt['train']['total_iter'])
    if validates:
        with torch.no_grad():
            model.net_g(empty(1, data['num_frame'], 3, 720, 1280))


def report(label: str, run: Callable[[], None]) -> None:
    """Print the peak memory of a function."""
    with PeakMemory() as memory:
        run()
    print(f'{label}: {memory.peak / 2**30:.2f} GiB', flush=True)


if __name__ == '__main__':
    for batch in ((4,), (12,), (4, 15)):
        report(f'Loss, batch {batch}', partial(step, empty(*batch, 3, 256, 256, requires_grad=True)))
    for name in ('BasicVSR', 'BasicVSRPP'):
        report(f'{name}, training', partial(run_basicvsr, name, validates=False))
        report(f'{name}, validation', partial(run_basicvsr, name, validates=True))
    report('EDVR-L deblurring, training', partial(run_papers_method, DEBLURRING))
    report('EDVR-L deblurring, validation', partial(run_papers_method, DEBLURRING, validates=True))
    for name in ('per_sequence', 'joint'):
        report(f"BasicVSR with the paper's method and {name}, training", partial(run_papers_method, RECURRENT, name))
