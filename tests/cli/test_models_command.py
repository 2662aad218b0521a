"""``dlvr models``, and downloadable models as the ``--model`` of ``dlvr restore``."""

import hashlib
import re
from pathlib import Path
from urllib.error import URLError

import cv2
import numpy as np
import pytest
import torch
from basicsr.archs.srvgg_arch import SRVGGNetCompact

from dlvr_plugin.cli.main import main
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.tools.engine.bundled_models import bundled_models, find_model
from dlvr_plugin.tools.engine.model_files import load_generator
from dlvr_plugin.weights.checkpoint import checkpoint_bytes
from dlvr_plugin.weights.downloads import cached_path
from dlvr_plugin.weights.model_zoo import MODELS, NAMED_MODELS, is_downloadable, local_file
from tests.weights.file_server import serving


@pytest.fixture(autouse=True)
def _offline(tmp_path, monkeypatch):
    """Use an empty cache and an empty working directory, and fail every request that is not for loopback."""
    urlopen = torch.hub.urlopen

    def loopback_only(request):
        if not request.full_url.startswith('http://127.0.0.1:'):
            raise URLError('no network')
        return urlopen(request)

    monkeypatch.setattr(torch.hub, 'urlopen', loopback_only)
    monkeypatch.setenv('TORCH_HOME', str(tmp_path / 'cache'))
    monkeypatch.setenv('no_proxy', '127.0.0.1')
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def server(monkeypatch):
    """Serve a tiny network as ``realesr-general``, and save a copy as ``local.pth``."""
    torch.manual_seed(0)
    content = checkpoint_bytes({'params': SRVGGNetCompact(num_feat=4, num_conv=1).state_dict()})
    Path('local.pth').write_bytes(content)
    with serving(content) as server:
        model = NAMED_MODELS['realesr-general']._replace(url=server.url, sha256=hashlib.sha256(content).hexdigest())
        monkeypatch.setitem(NAMED_MODELS, 'realesr-general', model)
        yield server


def listed(capsys):
    """Run ``dlvr models`` and return the cells of each line, keyed by the first cell."""
    capsys.readouterr()
    assert main(['models']) == 0
    rows = [re.split(r' {2,}', line) for line in capsys.readouterr().out.splitlines()]
    return {row[0]: row[1:] for row in rows}


def test_named_models_have_hashes_and_distinct_cache_files():
    assert len({local_file(model) for model in NAMED_MODELS.values()}) == len(NAMED_MODELS)
    assert not set(NAMED_MODELS) & set(bundled_models())
    for model in NAMED_MODELS.values():
        assert re.fullmatch('[0-9a-f]{8}|[0-9a-f]{64}' if model.option_path else '[0-9a-f]{64}', model.sha256)
        assert model.option_path is None or model.option_path.stem.endswith(model.sha256[:8])
        assert model.url.startswith('https://')


def test_every_bundled_model_is_described_with_its_scale():
    scales = {name: load_generator(path).spec.scale for name, path in bundled_models().items()}
    assert {name: MODELS[name].scale for name in scales} == scales


def test_listing_has_every_model_and_fits_in_80_columns(capsys):
    assert main(['models']) == 0
    assert max(map(len, capsys.readouterr().out.partition('Download folder')[0].splitlines())) <= 80
    rows = listed(capsys)
    assert set(rows) >= {*bundled_models(), *NAMED_MODELS}
    assert rows['realesr-general'] == ['4x', '4.9 MB', 'BSD-3-Clause', 'Xintao Wang', 'not downloaded']
    current = {name for name in bundled_models() if 'legacy' not in rows[name][-1]}
    assert current == {'footage', 'footage_sharp', 'footage_x2'}
    assert not Path('cache').exists()


def test_status_follows_the_cached_file(server, capsys):
    assert main(['models', '--download', 'footage', 'realesr-general']) == 0
    assert listed(capsys)['realesr-general'][-1] == 'downloaded'
    cached_path(server.url).write_bytes(b'mine')
    assert listed(capsys)['realesr-general'][-1] == 'wrong file'
    assert main(['models', '--download', 'realesr-general']) == 1
    assert cached_path(server.url).read_bytes() == b'mine'


def test_offline_download_reports_every_address_and_cache_path(host_log):
    names = ['realesr-general', 'realesr-anime']
    assert main(['models', '--download', *names]) == 1
    for url in (NAMED_MODELS[name].url for name in names):
        assert any(url in message and str(cached_path(url)) in message for message in host_log)


def test_misspelled_name_is_rejected_before_any_download(server, host_log):
    assert main(['models', '--download', 'realesr-general', 'realesr-anmie']) == 1
    assert 'Did you mean realesr-anime?' in host_log[-1]
    assert server.requests == []


@pytest.mark.parametrize(
    ('typed', 'meant'),
    [
        ('realesr-general-x4v3', 'realesr-general'),
        ('RealESRGAN_x4plus', 'realesrgan-x4plus'),
        ('realesrgan', 'realesrgan-x4plus or realesrgan-x2plus'),
    ],
)
def test_find_model_suggests_downloadable_names(typed, meant):
    assert not is_downloadable(typed)
    with pytest.raises(InvalidValueError, match=rf'{typed} .*Did you mean {meant}\?'):
        find_model(typed)


@pytest.mark.parametrize('create', [Path.touch, Path.mkdir], ids=['file', 'folder'])
def test_existing_path_takes_precedence_over_a_downloadable_name(create):
    assert is_downloadable('realesr-general')
    assert not is_downloadable('footage')
    create(Path('realesr-general'))
    assert not is_downloadable('realesr-general')
    assert find_model('realesr-general') == Path('realesr-general')


def test_restore_by_name_credits_the_author_and_matches_the_file(server, host_log):
    cv2.imwrite('in.png', np.random.default_rng(0).integers(0, 256, (16, 16, 3), np.uint8))
    for model, out in (('realesr-general', 'named.png'), ('local.pth', 'local.png')):
        assert main(['restore', 'in.png', '--model', model, '-o', out, '--engine', 'torch']) == 0
    assert cv2.imread('named.png').shape == (64, 64, 3)
    np.testing.assert_array_equal(cv2.imread('named.png'), cv2.imread('local.png'))
    assert sum('Xintao Wang' in message and 'BSD-3-Clause' in message for message in host_log) == 1
    assert len(server.requests) == 1
