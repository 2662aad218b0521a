"""Tests for ``dlvr convert``: converted weights, their metadata, and overwrite protection."""

import pytest
import torch
import yaml
from basicsr.archs.rrdbnet_arch import RRDBNet
from spandrel.architectures.ESRGAN import ESRGAN

from dlvr_plugin.archs import FRNet
from dlvr_plugin.cli.main import main
from dlvr_plugin.tools.engine.model_files import load_generator
from tests.helpers import Payload


@pytest.fixture
def published(tmp_path):
    net = FRNet(num_feat=4, num_block=1).eval()
    torch.save(net.state_dict(), tmp_path / 'TecoGAN.pth')
    return tmp_path / 'TecoGAN.pth', net


@torch.no_grad()
def test_converted_checkpoint_matches_the_original_network(published, tmp_path, capsys):
    path, net = published
    assert main(['convert', 'TecoGAN-PyTorch', str(path), str(tmp_path / 'frnet.pth')]) == 0
    output = capsys.readouterr().out
    assert f'{tmp_path / "frnet.pth"}: 42 tensors, ' in output
    network = {'type': 'FRNet', 'num_feat': 4, 'num_block': 1, 'upscale': 4, 'degradation': 'BD'}
    assert yaml.safe_load(output.partition('\n\n')[2]) == {'network_g': network}
    loaded = load_generator(tmp_path / 'frnet.pth')
    assert loaded.description['network'] == network
    assert (loaded.description['scale'], loaded.description['run']) == (4, 'TecoGAN-PyTorch')
    clip = torch.rand(1, 3, 3, 9, 10)
    assert torch.equal(loaded.net(clip), net(clip))
    assert main(['export', str(tmp_path / 'frnet.pth')]) == 0
    assert torch.equal(load_generator(tmp_path / 'frnet.safetensors').net(clip), net(clip))


def test_convert_overwrites_its_output_only_with_force(published, tmp_path, host_log):
    path, _ = published
    target = tmp_path / 'frnet.pth'
    assert main(['convert', 'TecoGAN-PyTorch', str(path), str(target)]) == 0
    before = target.read_bytes()
    assert main(['convert', 'TecoGAN-PyTorch', str(path), str(target)]) == 1
    assert 'already exists' in host_log[-1]
    assert '--force' in host_log[-1]
    assert main(['convert', 'STFAN', str(path), str(target), '--force']) == 1
    assert 'deblurnet_state_dict' in host_log[-1]
    assert target.read_bytes() == before
    assert main(['convert', 'TecoGAN-PyTorch', str(path), str(target), '--force']) == 0
    assert load_generator(target)


def test_convert_rejects_invalid_paths_and_formats(published, tmp_path, host_log):
    path, _ = published
    for words, message in (
        ([str(path), str(tmp_path / 'x.safetensors')], 'end in .pth'),
        ([str(tmp_path / 'missing.pth'), str(tmp_path / 'x.pth')], 'missing.pth does not exist'),
        ([str(path), str(path / 'x.pth')], str(path)),
    ):
        assert main(['convert', 'TecoGAN-PyTorch', *words]) == 1
        assert message in host_log[-1]
    assert [each.name for each in tmp_path.iterdir()] == ['TecoGAN.pth']
    with pytest.raises(SystemExit):
        main(['convert', 'TecoGAN', str(path), str(tmp_path / 'x.pth')])


def test_convert_does_not_execute_pickled_code(tmp_path, host_log):
    torch.save({'a': Payload(tmp_path / 'ran')}, tmp_path / 'weights.pth')
    assert main(['convert', 'TecoGAN-PyTorch', str(tmp_path / 'weights.pth'), str(tmp_path / 'x.pth')]) == 1
    assert 'weights.pth' in host_log[-1]
    assert ' code' in host_log[-1]
    assert [each.name for each in tmp_path.iterdir()] == ['weights.pth']


def test_output_folder_is_created_only_if_conversion_succeeds(tmp_path):
    path, target = tmp_path / 'weights.pth', tmp_path / 'experiments' / 'FRNet' / 'frnet.pth'
    path.write_bytes(b'no checkpoint')
    assert main(['convert', 'TecoGAN-PyTorch', str(path), str(target)]) == 1
    assert not target.parent.parent.exists()
    torch.save(FRNet().state_dict(), path)
    assert main(['convert', 'TecoGAN-PyTorch', str(path), str(target)]) == 0
    assert target.is_file()


@torch.no_grad()
@pytest.mark.parametrize('scale', [1, 2, 4])
def test_esrgan_parameter_names_round_trip(tmp_path, scale):
    net, frame = RRDBNet(3, 3, scale, num_feat=8, num_block=2), torch.rand(1, 3, 8, 12)
    new, old, again = (tmp_path / f'{name}.pth' for name in ('new', 'old', 'again'))
    torch.save({'params_ema': net.state_dict()}, new)
    assert main(['convert', 'RRDBNet', str(new), str(old)]) == 0
    assert {'model.0.weight', 'model.1.sub.1.RDB3.conv5.0.bias', 'model.10.bias'} < torch.load(old).keys()
    torch.testing.assert_close(load_generator(old).net(frame), net(frame))
    assert main(['convert', 'ESRGAN', str(old), str(again)]) == 0
    torch.testing.assert_close(load_generator(again).net.state_dict(), net.state_dict(), rtol=0, atol=0)


def test_unsupported_esrgan_model_error_suggests_spandrel(tmp_path, host_log):
    torch.save(ESRGAN(num_filters=8, num_blocks=1, scale=8).state_dict(), tmp_path / 'x8.pth')
    assert main(['convert', 'ESRGAN', str(tmp_path / 'x8.pth'), str(tmp_path / 'new.pth')]) == 1
    assert 'SpandrelNet' in host_log[-1]
