"""Third-party weights load regardless of key order and container, and match spandrel's output."""

import sys
import zipfile

import pytest
import spandrel
import torch
import torch.nn.functional as F
from basicsr.archs.rrdbnet_arch import RRDBNet
from basicsr.archs.srvgg_arch import SRVGGNetCompact
from safetensors.torch import save_file
from spandrel.architectures.SwinIR import SwinIR

from dlvr_plugin.archs import SpandrelNet
from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.tools.engine.model_files import load_generator


def x8_rrdbnet():
    weights = RRDBNet(3, 3, 4, 8, 1, 32).state_dict()
    return weights | {f'conv_up3.{end}': weights[f'conv_up2.{end}'].clone() for end in ('weight', 'bias')}


WEIGHTS = {
    'compact x2': lambda: SRVGGNetCompact(num_feat=8, num_conv=8, upscale=2).state_dict(),
    'compact x1': lambda: SRVGGNetCompact(num_feat=16, num_conv=8, upscale=1).state_dict(),
    'rrdb x4': lambda: RRDBNet(3, 3, 4, 8, 1, 32).state_dict(),
    'rrdb x2': lambda: RRDBNet(3, 3, 2, 8, 1, 32).state_dict(),
    'rrdb x8': x8_rrdbnet,
}


def save_rezipped(weights, path):
    torch.save({'params': weights}, path.with_suffix('.plain'))
    with zipfile.ZipFile(path.with_suffix('.plain')) as old, zipfile.ZipFile(path, 'w', zipfile.ZIP_DEFLATED) as new:
        new.writestr('__MACOSX/._model', 'added by the archiver of macOS')
        for name in sorted(old.namelist()):
            new.writestr(name, old.read(name))


CONTAINERS = {
    'net.safetensors': save_file,
    'reversed.pth': lambda weights, path: torch.save(dict(reversed(weights.items())), path),
    'nested.pth': lambda weights, path: torch.save({'generator': weights}, path),
    'rezipped.pth': save_rezipped,
}


@torch.no_grad()
@pytest.mark.parametrize('file', CONTAINERS)
@pytest.mark.parametrize('name', WEIGHTS)
def test_output_matches_spandrel(tmp_path, name, file):
    weights, frame = WEIGHTS[name](), torch.rand(1, 3, 12, 16)
    CONTAINERS[file](weights, tmp_path / file)
    loaded, reference = load_generator(tmp_path / file), spandrel.MAIN_REGISTRY.load(dict(weights))
    assert loaded.spec.scale == reference.scale == int(name[-1])
    torch.testing.assert_close(loaded.net(frame), reference.model.eval()(frame))


@torch.no_grad()
def test_single_channel_network_restores_luma_and_preserves_chroma(tmp_path):
    gray = SRVGGNetCompact(1, 1, num_feat=8, num_conv=2, upscale=2).eval()
    torch.save(gray.state_dict(), tmp_path / 'gray.pth')
    frame = torch.rand(1, 3, 8, 8)
    restored = load_generator(tmp_path / 'gray.pth').net(frame)

    def luma(image):
        return 0.299 * image[:, :1] + 0.587 * image[:, 1:2] + 0.114 * image[:, 2:]

    torch.testing.assert_close(luma(restored), gray(luma(frame)))
    bicubic = F.interpolate(frame, scale_factor=2, mode='bicubic')
    torch.testing.assert_close(restored - luma(restored), bicubic - luma(bicubic))


def test_zipped_checkpoint_error_suggests_extracting_it(tmp_path):
    with zipfile.ZipFile(tmp_path / 'download.zip', 'w', zipfile.ZIP_DEFLATED) as archive:
        archive.writestr('model.pth', 'weights')
    with pytest.raises(CheckpointError, match='download.zip .*Extract'):
        load_generator(tmp_path / 'download.zip')


def test_data_parallel_replica_uses_its_own_weights(tmp_path, monkeypatch):
    """Run PyTorch's real replicate(), with doubled tensors standing in for the copies on another GPU."""
    inner = SwinIR(img_size=8, embed_dim=12, depths=[1], num_heads=[2], window_size=4, upscale=1, ape=False)
    torch.save(inner.state_dict(), tmp_path / 'net.pth')
    net, frame = SpandrelNet(path=str(tmp_path / 'net.pth')).eval(), torch.rand(1, 3, 8, 8)
    module = sys.modules['torch.nn.parallel.replicate']
    monkeypatch.setattr(module, '_get_device_index', lambda device, optional: device)
    monkeypatch.setattr(
        module,
        '_broadcast_coalesced_reshape',
        lambda tensors, *_, **__: [[2 * each if each.requires_grad else each for each in tensors]],
    )
    (replica,) = module.replicate(net, [0])
    expected = torch.func.functional_call(net, {name: 2 * each for name, each in net.named_parameters()}, frame)
    assert not torch.allclose(expected, net(frame))
    torch.testing.assert_close(replica(frame), expected)
