"""Tests that community checkpoints give the same output as in spandrel and can be fine-tuned."""

import importlib

import pytest
import spandrel
import torch

from dlvr_plugin import train as train_command
from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.tools.engine.model_files import load_generator
from tests.helpers import tiny_options, write_options

RRDB = {'num_in_ch': 3, 'num_out_ch': 3, 'num_feat': 8, 'num_block': 1, 'num_grow_ch': 4}
NETWORKS = {
    'Compact': {'num_feat': 8, 'num_conv': 2, 'upscale': 2},  # also available in BasicSR
    'DAT': {'embed_dim': 32, 'split_size': [4, 8], 'depth': [1], 'num_heads': [2], 'upsampler': 'pixelshuffledirect'},
    'ESRGAN': {'num_filters': 8, 'num_blocks': 1},  # with the parameter names of the first release
    'MMRealSR.__arch.mmrealsr_arch:MMRRDBNet_test': RRDB,  # the Real-ESRGAN network with extra layers
    'SPAN': {'num_in_ch': 3, 'num_out_ch': 3, 'feature_channels': 16, 'upscale': 4},
}


def write(path, name, key=None, **changes):
    """Save random weights to a checkpoint, optionally nested under ``key``, and return them."""
    torch.manual_seed(0)
    module, _, arch = name.partition(':')
    made = getattr(importlib.import_module(f'spandrel.architectures.{module}'), arch or name)
    weights = made(**{**NETWORKS[name], **changes}).state_dict()
    torch.save(weights if key is None else {key: weights}, path)
    return weights


@pytest.mark.extended
@pytest.mark.parametrize(
    ('name', 'key'), zip(NETWORKS, ['params', 'params_ema', None, 'params', 'state_dict'], strict=True)
)
def test_output_matches_spandrel(tmp_path, name, key):
    write(tmp_path / 'x.pth', name, key)
    content = torch.load(tmp_path / 'x.pth', weights_only=True)
    expected = spandrel.ModelLoader().load_from_state_dict(content).eval()
    net, spec, _ = load_generator(tmp_path / 'x.pth')
    frame = torch.rand(1, 3, 16, 24)
    with torch.no_grad():
        torch.testing.assert_close(net(frame).clamp(0, 1), expected(frame), rtol=0, atol=1e-6)
    assert (spec.takes, spec.scale, spec.multiple) == ('frame', expected.scale, 1)
    assert net.state_dict().keys() == expected.model.state_dict().keys()


def test_network_that_works_in_place_does_not_change_the_frame(tmp_path):
    rcan = pytest.importorskip('spandrel.architectures.RCAN').RCAN(n_resgroups=1, n_resblocks=1, n_feats=16)
    torch.save(rcan.state_dict(), tmp_path / 'x.pth')
    frame = torch.ones(1, 3, 16, 24)
    load_generator(tmp_path / 'x.pth').net(frame)
    assert frame.max() == 1


def test_unsupported_or_unknown_network_is_rejected(tmp_path):
    write(tmp_path / 'rgba.pth', 'SPAN', num_in_ch=4, num_out_ch=4)
    with pytest.raises(CheckpointError, match='rgba.pth .*SPAN.* 4 channel'):
        load_generator(tmp_path / 'rgba.pth')
    torch.save({'cond_stage_model.transformer.weight': torch.zeros(3, 3)}, tmp_path / 'diffusion.ckpt')
    with pytest.raises(CheckpointError, match=r'cond_stage_model.transformer.weight \(3, 3\).*--opt'):
        load_generator(tmp_path / 'diffusion.ckpt')


def test_missing_checkpoint_is_reported_before_training(clip_root, tmp_path, monkeypatch, host_log):
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path))
    opt = tiny_options(clip_root)
    opt.update(host_model='SRModel', network_g={'type': 'SpandrelNet', 'path': str(tmp_path / 'spam.pth')})
    write(tmp_path / 'span.pth', 'SPAN')
    assert train_command.main(['-opt', str(write_options(opt, tmp_path / 'tiny.yml'))]) == 1
    assert 'spam.pth does not exist. Did you mean span.pth?' in host_log[-1]


def test_fine_tuned_model_loads_without_the_original_checkpoint(clip_root, tmp_path, monkeypatch, host_log):
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path))
    published = write(tmp_path / 'span.pth', 'SPAN', 'params')
    opt = tiny_options(clip_root, total_iter=2, init_t_iters=1)
    opt.update(host_model='SRModel', network_g={'type': 'SpandrelNet', 'path': str(tmp_path / 'span.pth')})
    assert train_command.main(['-opt', str(write_options(opt, tmp_path / 'tiny.yml'))]) == 0, host_log[-1]
    (tmp_path / 'span.pth').unlink()
    path = tmp_path / 'experiments/tiny/models/net_g_latest.pth'
    net, _, description = load_generator(path)
    trained = net.state_dict()
    assert description['network']['path'] == str(path)
    assert trained.keys() == published.keys()
    assert not all(torch.equal(trained[name], published[name]) for name in published)
