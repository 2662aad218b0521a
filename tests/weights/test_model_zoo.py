"""The shipped BasicVSR models load by name, with seeded random weights in place of the official file."""

import hashlib
import shutil
from pathlib import Path

import cv2
import numpy as np
import pytest
import torch
from basicsr.archs.basicvsr_arch import BasicVSR
from basicsr.data.data_util import read_img_seq
from basicsr.utils import tensor2img
from safetensors.torch import load_file, save

from dlvr_plugin.archs import LossNetT
from dlvr_plugin.cli.main import main
from dlvr_plugin.core.errors import CheckpointError, DataError
from dlvr_plugin.core.random_state import seeded_on_cpu
from dlvr_plugin.weights.checkpoint import checkpoint_bytes, read_weights
from dlvr_plugin.weights.model_zoo import BASICVSR, FINETUNED_FOLDER, FINETUNED_MODELS, NAMED_MODELS
from scripts.bundled_model import pack_t
from tests.basicsr_integration import conftest
from tests.conftest import make_clip
from tests.helpers import REPOSITORY, make_lq, read_options
from tests.weights.file_server import serving

pipeline = conftest.pipeline  # a fixture
OFFICIAL = Path('experiments/pretrained_models/BasicVSR/BasicVSR_REDS4-543c8261.pth')
CACHED = Path('cache/hub/checkpoints', OFFICIAL.name)


@pytest.fixture(autouse=True)
def _empty_project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name, value in {'TORCH_HOME': tmp_path / 'cache', 'DLVR_ROOT': tmp_path, 'no_proxy': '127.0.0.1'}.items():
        monkeypatch.setenv(name, str(value))


@pytest.fixture(scope='module')
def base():
    with seeded_on_cpu(0):
        return BasicVSR(num_block=30).state_dict()


@pytest.fixture
def server(base, monkeypatch):
    with serving(content := checkpoint_bytes({'params': base})) as server:
        model = NAMED_MODELS[BASICVSR]._replace(url=server.url, sha256=hashlib.sha256(content).hexdigest())
        monkeypatch.setitem(NAMED_MODELS, BASICVSR, model)
        yield server


@pytest.mark.parametrize('name', FINETUNED_MODELS)
def test_export_combines_the_shipped_layers_with_the_official_file(server, base, name):
    layers = {key: value.float() for key, value in load_file(FINETUNED_FOLDER / f'{name}.safetensors').items()}
    assert {key.partition('.')[0] for key in layers} == {'fusion', 'upconv1', 'upconv2', 'conv_hr', 'conv_last'}
    Path(name).mkdir()  # an output folder does not hide the model
    assert main(['export', name, 'whole.pth']) == 0
    torch.testing.assert_close(torch.load('whole.pth')['params'], dict(base | layers), atol=0, rtol=0)


def test_offline_error_names_the_address_and_the_path():
    with pytest.raises(DataError, match='basicvsr-learned') as error:
        read_weights('basicvsr-learned')
    assert all(str(each) in str(error.value) for each in (NAMED_MODELS[BASICVSR].url, CACHED))


@pytest.mark.parametrize(
    ('path', 'hint'), [(OFFICIAL, '--download basicvsr-reds'), ('BasicVSR_paper', 'basicvsr-paper')]
)
def test_missing_file_gets_a_hint_but_no_download(server, path, hint):
    with pytest.raises(CheckpointError, match=hint):
        read_weights(path)
    assert not server.requests


def test_downloaded_file_is_found_in_the_project_and_never_replaced(server):
    assert main(['models', '--download', 'basicvsr-paper', BASICVSR]) == 0
    assert OFFICIAL.read_bytes() == CACHED.read_bytes()
    shutil.rmtree('cache')
    read_weights('basicvsr-paper')
    OFFICIAL.write_bytes(b'mine')
    with pytest.raises(CheckpointError, match='SHA-256'):
        read_weights('basicvsr-paper')
    assert (main(['models', '--download', BASICVSR]), OFFICIAL.read_bytes(), len(server.requests)) == (1, b'mine', 1)


def test_every_official_file_in_an_option_file_can_be_downloaded():
    words = (word for file in REPOSITORY.glob('options/**/*.yml') for word in file.read_text('utf-8').split())
    used = {Path(word) for word in words if word.startswith('experiments/pre') and Path(word).match('*/*/*/*-*.pth')}
    (from_mmagic,) = used - {model.option_path for model in NAMED_MODELS.values()}
    assert from_mmagic.name in (REPOSITORY / 'docs/generators.md').read_text('utf-8')


@pytest.mark.slow
@pytest.mark.parametrize('dataset', ['REDS4', 'Vid4'])
def test_test_file_and_restore_match_basicsr_with_the_exported_weights(server, pipeline, dataset):
    make_clip(Path('datasets', dataset, 'GT/a'), 2, (144, 144))
    make_lq(Path('datasets', dataset, 'GT'), lq := Path('datasets', dataset, 'BIx4'))
    pipeline(read_options(REPOSITORY / f'options/test/BasicVSR/test_BasicVSR_zoo_{dataset}.yml') | {'num_gpu': 0})
    assert main(['restore', str(lq / 'a'), '--model', 'basicvsr-learned', '-o', 'restored', '--engine', 'torch']) == 0
    assert main(['export', 'basicvsr-learned', 'whole.pth']) == 0
    (net := BasicVSR(num_block=30).requires_grad_(False)).load_state_dict(torch.load('whole.pth')['params'])
    expected = tensor2img(list(net(read_img_seq(str(lq / 'a'))[None])[0]))
    for folder in ('results', 'restored'):
        np.testing.assert_allclose([cv2.imread(str(x)) for x in sorted(Path(folder).rglob('*.png'))], expected, atol=1)


@pytest.mark.slow
def test_finetuning_needs_only_the_name(server):
    for seed, clip in enumerate('ab'):
        make_clip(Path('clips', clip), 7, (144, 144), seed=seed)
    words = 'options new o --gt clips --method learned-loss --finetune basicvsr-paper'
    assert main(words.split()) == 0
    opt = read_options(Path('o/1_learned_loss.yml'))
    assert opt['train']['freeze_g'] == 'all_but_reconstruction'
    torch.testing.assert_close(read_weights(opt['path']['pretrain_network_g']), read_weights('basicvsr-paper'))


def test_error_for_a_quota_page_names_the_quota(server):
    server.response = b'HTTP/1.0 200 OK\r\nContent-Type: text/html; charset=utf-8\r\n\r\n<html>Too many users</html>'
    with pytest.raises(DataError, match='quota'):
        read_weights(BASICVSR)


def test_path_of_the_bundled_t_works_outside_the_checkout(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    path = Path('dlvr_plugin/losses/bundled_t.safetensors')
    assert read_weights(path).keys() == load_file(REPOSITORY / path).keys()
    path.parent.mkdir(parents=True)
    path.write_bytes(save({'own': torch.ones(1)}))
    assert list(read_weights(path)) == ['own']


def test_packed_t_has_the_logits_of_its_source_and_a_scaled_last_layer(tmp_path):
    source, packed, clip = LossNetT().half().float().eval(), LossNetT().eval(), torch.rand(1, 3, 3, 32, 32)
    source.extractor[3].norm.bias.data.normal_(0, 0.1)
    (tmp_path / 't.safetensors').write_bytes(pack_t.pack(source.state_dict()))
    packed.load_state_dict(read_weights(tmp_path / 't.safetensors'))
    before, after = (each.extract(clip)[-1] for each in (source, packed))
    torch.testing.assert_close(after, 3 / 8 * before)
    torch.testing.assert_close(packed.classify(after), source.classify(before), atol=1e-4, rtol=0)
