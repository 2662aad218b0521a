"""The paper's method in one file. ``test_discriminative_space_model.py`` compares its steps with the model's."""

import ast
import textwrap
from pathlib import Path

import torch
from torch import nn

from dlvr_plugin.archs import LossNetT
from dlvr_plugin.method import reference
from dlvr_plugin.weights.checkpoint import write_checkpoint
from tests.helpers import REPOSITORY, read_options

SOURCE = Path(reference.__file__).read_text(encoding='utf-8')


def test_file_is_short_and_needs_only_pytorch():
    imports = [node for node in ast.walk(ast.parse(SOURCE)) if isinstance(node, (ast.Import, ast.ImportFrom))]
    packages = {getattr(node, 'module', node.names[0].name).partition('.')[0] for node in imports}
    assert packages == {'collections', 'torch'}
    assert len(SOURCE.splitlines()) <= 150


def test_initial_weights_equal_the_weights_of_the_papers_option_file():
    opt = read_options(REPOSITORY / 'options/train/EDVR/train_EDVR_M_x4_SR_REDS4_DiscriminativeSpace.yml')
    del opt['network_t']['type']
    torch.manual_seed(1)
    expected = LossNetT(**opt['network_t']).state_dict()
    torch.manual_seed(1)
    torch.testing.assert_close(reference.LossNetwork().state_dict(), expected, atol=0, rtol=0)
    assert opt['train']['discriminative_opt']['bn_statistics'] == 'per_sequence'


def test_checkpoint_of_the_plugin_loads_as_documented(tmp_path):
    net, copy, clip = LossNetT(), reference.LossNetwork(), torch.rand(2, 3, 3, 32, 32)
    write_checkpoint(path := tmp_path / 'net_t.pth', {'params': net.state_dict()})
    copy.load_state_dict(torch.load(path)['params'])
    torch.testing.assert_close(copy.classifier(copy.extract(clip)[-1]), net.classify(net.extract(clip)[-1]))


def test_documented_loop_trains_g_only_after_the_phase_of_t():
    loop = textwrap.dedent(reference.__doc__.split('\n\n')[3]).replace('100_000', '1')
    net_g, seen = nn.Conv2d(3, 3, 3, padding=1), []

    def batches():
        for _ in range(2):
            seen.append(net_g.weight.detach().clone())
            yield torch.rand(2, 3, 32, 32), torch.rand(2, 3, 3, 32, 32)

    exec(loop, {**vars(reference), 'net_g': net_g, 'batches': batches(), 'device': 'cpu'})
    assert (seen[0].equal(seen[1]), seen[1].equal(net_g.weight)) == (True, False)
