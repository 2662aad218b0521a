"""A private name that PyTorch renames costs at most one feature.

The private names, and the behavior without each:

- torch.utils._python_dispatch, with _get_current_dispatch_mode and _pop_mode_temporarily: the loss must stay outside
  selective checkpointing (warns).
- Optimizer._accelerator_graph_capture_health_check, or its older name with _cuda: with num_gpu: 0, the optimizers query
  the GPU.
- Tensor._base: flattened clips are not detected, and reduction='none' needs more memory (warns).
- Tensor._version: the loss waits for the GPU, and in-place changes to gt are not detected (warns).
- Module._apply: the loss moves to a device only when it is called (warns).
- Module._save_to_state_dict, _load_from_state_dict: save and load criterion.learner instead of the loss (warns).
- Module._buffers: distributed checkpoints and accelerate cannot load the loss's state (warns).
- Module._forward_hooks and its three siblings, also the global ones: hooks on the layers of LossNetT do not run, and
  the tests of changed layers fail.
- torch._foreach_div_: gradient accumulation is slower (warns).
- torch.distributed's _get_default_store: in a modified training loop, only rank 0 reports an unused loss (warns).
- A state dict's _metadata, with assign_to_params_buffers: only the tensors identify the recipe, and assign=True does
  not move the loss.
- torch._dynamo.config.nontraceable_tensor_subclasses: compiled code may fail on the result of the loss.
- A scheduler's _step_count: no effect, because it is only written.
- The functions unpack* and recompute* of torch.utils.checkpoint, found on the call stack: either suffices. Without
  both, checkpointing trains the loss network twice, and its tests fail.

torch._dynamo.disable, torch._utils.is_compiling and torch._utils._rebuild_tensor_v2 are used only with PyTorch versions
before 2.1, 2.3 and 2.6, respectively.
"""

import inspect
import re
import runpy
import sys

import pytest
import torch
import torch.utils._python_dispatch as dispatch
from torch import nn
from torch.utils.checkpoint import checkpoint

from dlvr_plugin.method.trainer_support import recomputation
from dlvr_plugin.models.windows import version_of
from dlvr_plugin.runs.training.updates import _divide
from tests.helpers import REPOSITORY
from tests.method.calls import assert_same, pair, seeded_loss, step


def train():
    criterion = seeded_loss(recipe='pointwise', reduction='none')
    return [step(criterion, *pair(seed=seed))['gradient'] for seed in range(2)], criterion.learner.state_dict()


def remove(monkeypatch, owner, name):
    """Hide a name from the plugin. ``nn.Module`` itself continues to work, with another name."""
    if owner is torch.Tensor:
        monkeypatch.setattr(owner, name, property(), raising=False)
        return
    if owner is nn.Module:

        def renamed(part):
            if inspect.iscode(part):
                return part.replace(co_names=renamed(part.co_names), co_consts=renamed(part.co_consts))
            return tuple(map(renamed, part)) if isinstance(part, tuple) else '_renamed' if part == name else part

        # After the first torch.compile of a process, the real constructor is in the closure of a wrapper.
        wrapped = (cell.cell_contents for cell in owner.__init__.__closure__ or ())
        for method in filter(inspect.isfunction, (*vars(owner).values(), *wrapped)):
            monkeypatch.setattr(method, '__code__', renamed(method.__code__))
        monkeypatch.setattr(owner, '_renamed', vars(owner).get(name), raising=False)
    monkeypatch.delattr(owner, name, raising=False)


@pytest.mark.parametrize(
    ('owner', 'name'),
    [
        *((dispatch, name) for name in ('_get_current_dispatch_mode', '_pop_mode_temporarily')),
        *((torch.Tensor, name) for name in ('_base', '_version')),
        *((nn.Module, name) for name in ('_apply', '_save_to_state_dict', '_load_from_state_dict', '_buffers')),
    ],
)
def test_loss_warns_and_trains_alike_without_the_name(owner, name, monkeypatch):
    expected = train()
    remove(monkeypatch, owner, name)
    with pytest.warns(UserWarning, match=f'has no {name},') as caught:
        assert_same(train(), expected)
    assert len(caught) == len({str(each.message) for each in caught})


def test_import_works_without_the_dispatch_module(monkeypatch):
    monkeypatch.setitem(sys.modules, dispatch.__name__, None)
    compute_once = runpy.run_path(recomputation.__file__)['compute_once']
    with pytest.warns(UserWarning, match='selective checkpointing'):
        assert compute_once(nn.Module(), lambda: torch.tensor(2), pair()) == 2


def test_loss_resumes_without_metadata_and_the_compilers_config(monkeypatch):
    criterion, resumed = seeded_loss(), seeded_loss()
    monkeypatch.setitem(sys.modules, 'torch._dynamo.config', object())
    step(criterion, *pair())
    resumed.load_state_dict(criterion.state_dict(destination={}))
    assert_same(step(resumed, *pair()), step(criterion, *pair()))


@pytest.mark.parametrize('name', ['unpack', 'recompute'])
def test_checkpointing_takes_one_step_without_one_of_its_function_names(name, monkeypatch):
    callers, criterion = recomputation.callers, seeded_loss()
    monkeypatch.setattr(recomputation, 'callers', lambda: (x for x in callers() if name not in x[1].f_code.co_name))
    checkpoint(lambda *batch: criterion(*batch).square(), *pair(), use_reentrant=False).backward()
    assert criterion.steps == 1


def test_training_helpers_warn_and_work_without_their_names(monkeypatch):
    remove(monkeypatch, torch, '_foreach_div_')
    remove(monkeypatch, torch.Tensor, '_version')
    with pytest.warns(UserWarning, match='_foreach_div_'):
        _divide([gradient := torch.tensor(6.0)], 3)
    with pytest.warns(UserWarning, match='_version'):
        assert (gradient, version_of(gradient)) == (2, 0)


def test_docstring_lists_the_private_names_in_the_package():
    source = ''.join(path.read_text(encoding='utf-8') for path in (REPOSITORY / 'dlvr_plugin').rglob('*.py'))
    names = re.findall(r"(?:\btorch[\w.]*(?:\.| import )|\bprivate\([\w.]+, ')(_[a-zA-Z]\w*)", source)
    assert names
    assert [name for name in names if name not in __doc__] == []
