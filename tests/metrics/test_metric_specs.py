import inspect
import pickle
import re

import numpy as np
import pytest
import torch
from basicsr.metrics import calculate_metric
from basicsr.utils.registry import METRIC_REGISTRY

from dlvr_plugin import metrics
from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.metrics import METRICS, dists, lpips
from dlvr_plugin.metrics.dists import DISTS_WEIGHTS
from dlvr_plugin.metrics.lpips_metric import LPIPS_WEIGHTS
from dlvr_plugin.metrics.spec import IMAGE_ARGUMENTS, check_metrics, register
from dlvr_plugin.metrics.warping_error import RAFT_WEIGHTS
from dlvr_plugin.runs.evaluation.protocol import Protocol
from tests.helpers import REPOSITORY


@pytest.mark.parametrize('name', list(METRICS))
def test_metric_spec_matches_protocol_fields_and_function_signature(name):
    spec = METRICS[name]
    assert spec.name == name
    assert set(spec.settings.values()) <= set(Protocol.__dataclass_fields__)
    assert set(spec.effective(Protocol().settings_of(spec))) <= set(spec.settings)
    if spec.function is not None:
        assert METRIC_REGISTRY.get(spec.function.__name__) is spec.function
        parameters = inspect.signature(spec.function).parameters
        compares = {'img2', 'previous_img2'} & set(parameters)
        assert ('previous_img' in parameters) == (spec.looks_at == 'previous')
        assert getattr(spec.function, 'takes_clip', False) == (spec.looks_at == 'clip')
        assert bool(compares) == spec.needs_ground_truth
        if spec.read_options is None:  # the options are used as the settings
            options = set(parameters) - set(IMAGE_ARGUMENTS) - {'weights', 'random_weights'}
            assert options == set(spec.settings)


def test_metric_specs_can_be_sent_to_spawned_workers():
    received = pickle.loads(pickle.dumps(METRICS))
    assert received.keys() == METRICS.keys()
    assert received['tof'].under({'norm': 'squared'}).label == 'tOF (squared)'


def test_metric_accepts_basicsr_better_kwarg():
    images = {'img': np.zeros((16, 16, 3), np.uint8), 'img2': np.full((16, 16, 3), 255, np.uint8)}
    options = {'type': 'calculate_psnr_fast', 'crop_border': 0, 'better': 'higher'}
    assert calculate_metric(images, options) == 0


def test_every_metric_is_documented():
    pages = [REPOSITORY / 'README.md', *REPOSITORY.glob('docs/**/*.md')]
    text = '\n'.join(page.read_text() for page in pages)
    assert not [name for name in METRICS if f'`{name}`' not in text]


def test_duplicate_metric_names_are_rejected():
    with pytest.raises(ValueError, match='psnr already exists'):
        register(METRICS['psnr'])
    with pytest.raises(ValueError, match='got psnr psnr'):
        check_metrics(['psnr', 'psnr'])


def test_protocol_omits_unused_crop_border():
    for protocol, names in (
        (Protocol(), ['skip_frames', 'average', 'tof_norm', 'tof_crop']),
        (Protocol(tof_crop='border'), ['skip_frames', 'average', 'crop_border', 'tof_norm', 'tof_crop']),
    ):
        assert list(protocol.describe([metrics.METRICS['tof']])) == names


@pytest.mark.parametrize(
    ('weights', 'file'),
    [(LPIPS_WEIGHTS, 'alexnet-owt-7be5be79'), (DISTS_WEIGHTS, 'vgg16-397923af'), (RAFT_WEIGHTS, 'raft_large')],
)
@pytest.mark.usefixtures('offline')
def test_download_error_suggests_the_weights_flag(weights, file):
    assert re.search(rf'{file}.*\.pth', weights.check())
    with pytest.raises(DataError, match=rf'{weights.label}: .*{file}.*no network.*--{weights.name}-weights FILE'):
        weights.build()


@pytest.mark.parametrize('function', [lpips, dists])
def test_backbone_rejects_small_frames(function):
    image = np.zeros((31, 128, 3), np.uint8)
    with pytest.raises(InvalidValueError, match=r'32x32.*\(31, 128\)'):
        function(image, image, random_weights=True)


@pytest.mark.parametrize('weights', [LPIPS_WEIGHTS, DISTS_WEIGHTS, RAFT_WEIGHTS])
def test_building_a_network_leaves_all_random_generators_alone(weights, monkeypatch):
    monkeypatch.setattr(torch.cuda, 'device_count', lambda: 2)
    for name in ('get_rng_state', 'manual_seed_all'):
        monkeypatch.setattr(torch.cuda, name, lambda *_, name=name: pytest.fail(name))
    before = torch.get_rng_state()
    weights.build(random_weights=True)
    assert torch.equal(torch.get_rng_state(), before)


def test_a_temporal_metric_explains_why_the_stock_validation_cannot_call_it():
    image = np.zeros((32, 32, 3), np.uint8)
    with pytest.raises(TypeError, match=r'calculate_tof requires previous_img.*Remove the metric from val\.metrics'):
        calculate_metric({'img': image, 'img2': image}, {'type': 'calculate_tof'})
