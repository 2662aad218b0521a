"""Every entry point resolves the names of the one model table."""

import hashlib
from pathlib import Path

import pytest
import torch
from basicsr.archs.edsr_arch import EDSR
from basicsr.models import build_model
from safetensors.torch import load_file

from dlvr_plugin import load_network
from dlvr_plugin.basicsr_integration import apply_patches
from dlvr_plugin.cli.main import main
from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.tools.engine.bundled_models import find_model
from dlvr_plugin.tools.engine.model_files import load_generator
from dlvr_plugin.weights.checkpoint import read_weights
from dlvr_plugin.weights.model_zoo import MODELS, NAMED_MODELS, bundled_file


@pytest.fixture(autouse=True)
def _empty_project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize(
    'name', [name for name, x in MODELS.items() if name not in (*NAMED_MODELS, 'bundled_t') and not x.base]
)
def test_bundled_name_gives_the_same_weights_everywhere(name):
    Path(name).mkdir()  # an output folder does not hide the model
    apply_patches()
    assert main(['export', name, 'export.pth']) == main(['blend', name, name, '-o', 'blend.pth']) == 0
    opt = {'model_type': 'SRModel', 'is_train': False, 'num_gpu': 0, 'dist': False}
    opt |= {'network_g': load_generator(name).description['network'], 'path': {'pretrain_network_g': name}}
    for net in (build_model(opt).net_g, *map(load_network, (name, find_model(name), 'export.pth', 'blend.pth'))):
        torch.testing.assert_close(dict(net.state_dict()), load_file(bundled_file(name)), check_dtype=False)


def test_file_hides_a_restoration_model_except_in_the_model_flag():
    torch.save({'mine': torch.ones(1)}, 'footage')
    assert list(read_weights('footage')) == list(read_weights(find_model('./footage'))) == ['mine']
    assert find_model('footage') == bundled_file('footage')


@pytest.mark.parametrize(
    ('typed', 'meant'),
    [('Footage-sharp', 'footage_sharp'), ('edvr', 'edvr-m-reds or edvr-l-deblur'), ('xyz', 'dlvr models')],
)
def test_unknown_name_lists_the_nearest_ones(typed, meant):
    with pytest.raises(CheckpointError, match=f'{typed} .*{meant}'):
        load_network(typed)


@pytest.mark.parametrize('typed', ['edvr-s-paper.pth', 'EDVR_S_paper.pt'])
def test_name_with_a_suffix_suggests_the_model_instead_of_a_similar_file(typed, capsys, host_log):
    Path('edvr-s-paper.mp4').touch()
    assert main(['restore', 'edvr-s-paper.mp4', '--model', typed]) != 0
    assert 'Did you mean edvr-s-paper?' in capsys.readouterr().err + ''.join(host_log)


def test_official_edsr_loads_without_an_option_file(monkeypatch):
    model, net, image = NAMED_MODELS['edsr-m'], EDSR(3, 3), torch.rand(1, 3, 8, 8)
    model.option_path.parent.mkdir(parents=True)
    torch.save({'params': net.state_dict()}, model.option_path)
    digest = hashlib.sha256(model.option_path.read_bytes()).hexdigest()
    monkeypatch.setitem(NAMED_MODELS, 'edsr-m', model._replace(sha256=digest))
    for source in ('edsr-m', find_model('edsr-m')):
        torch.testing.assert_close(load_network(source)(image), net(image))


@pytest.mark.parametrize('file', ['footage', 'model.bin'])
def test_export_with_an_unknown_extension_can_be_loaded(file):
    expected = read_weights('footage_x2')
    assert main(['export', 'footage_x2', file]) == 0
    torch.testing.assert_close(load_network(file).state_dict(), expected, check_dtype=False, rtol=0, atol=0)
