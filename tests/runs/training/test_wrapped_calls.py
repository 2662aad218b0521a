"""Mixed precision and the guarded updates pass on the arguments and the results of custom code."""

import inspect
import sys
from collections import OrderedDict
from copy import deepcopy
from types import SimpleNamespace

import pytest
import torch
from torch import nn

from dlvr_plugin.cli.main import main
from dlvr_plugin.runs.training.precision import Precision
from dlvr_plugin.runs.training.updates import GuardedUpdates
from tests.basicsr_integration.stock_runs import image_options
from tests.helpers import write_options


class Stateful(nn.Linear):
    def forward(self, frames, history, gain=1):
        history.append(gain)
        return OrderedDict(result=super().forward(frames) * gain, index=torch.tensor(1))


def model_of(net, **attributes):
    return SimpleNamespace(net_g=net, device=torch.device('cpu'), get_bare_model=lambda each: each, **attributes)


@pytest.mark.parametrize('amp', ['bf16', 'fp16'])
@pytest.mark.parametrize('by_name', [False, True])
def test_mixed_precision_passes_on_any_arguments_and_results(amp, by_name):
    net, frames, history = Stateful(1, 1), torch.ones(1, 1, requires_grad=True), []
    nn.init.constant_(net.weight, 0.5)
    signature = inspect.signature(net.forward)
    Precision(model_of(net), amp=amp)
    assert inspect.signature(net.forward) == signature
    output = net(frames=frames, history=history, gain=2) if by_name else net(frames, history, 2)
    (output['result'].sum() / 1024).backward()
    assert (type(output), output['index'].dtype, output['result'].dtype) == (OrderedDict, torch.int64, torch.float32)
    assert (history, frames.grad.item()) == ([2], 1 / 1024)


def test_guarded_step_returns_the_result_of_the_optimizer():
    class Reporting(torch.optim.SGD):
        def step(self):
            return 'result'

    net = nn.Linear(1, 1)
    optimizer = Reporting(net.parameters(), lr=0.1)
    updates = GuardedUpdates(model_of(net, optimizer_g=optimizer, optimizers=[optimizer]))
    with updates.batch(0):
        net(torch.ones(1)).sum().backward()
        assert optimizer.step() == 'result'


def test_missing_wandb_is_a_warning_in_the_check_and_stops_a_run(tmp_path, monkeypatch, capsys, host_log):
    class Hiding:
        @staticmethod
        def find_spec(name, *others):
            if name == 'wandb':
                raise ModuleNotFoundError(f'No module named {name!r}', name=name)

    monkeypatch.setattr(sys, 'meta_path', [Hiding, *sys.meta_path])
    monkeypatch.setattr('dlvr_plugin.runs.training.progress.find_spec', lambda name: None)
    monkeypatch.delitem(sys.modules, 'wandb', raising=False)
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path))
    opt = image_options(tmp_path)
    opt['logger'].update(use_tb_logger=True, wandb={'project': 'mine'})
    file = str(write_options(opt, tmp_path / 'run.yml'))
    assert main(['options', 'check', file]) == 0
    assert 'pip install wandb' in capsys.readouterr().out
    assert main(['train', '-opt', file]) == 1
    assert 'pip install wandb' in host_log[-1]
    assert not (tmp_path / 'experiments/tiny').exists()


def test_guarded_loss_can_be_copied_during_a_step():
    net = nn.Linear(2, 2)
    model = model_of(net, cri_pix=nn.L1Loss(), output=net(torch.ones(2)), optimizers=[])
    GuardedUpdates(model)
    assert deepcopy(model.cri_pix)(torch.zeros(2), torch.ones(2)) == 1
