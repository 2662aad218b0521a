import hashlib
import pickle

import lpips
import pytest
import torch
import torchvision

from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.metrics.lpips_metric import LPIPS_WEIGHTS, LpipsDistance
from dlvr_plugin.metrics.spec import load_network
from dlvr_plugin.weights.pretrained import LPIPS_NETS
from tests.helpers import TEST_DATA, Payload, needs_data, save_backbone

PUBLISHED = TEST_DATA / 'weights'
BACKBONES = {
    'alex': torchvision.models.alexnet,
    'vgg': torchvision.models.vgg16,
    'squeeze': torchvision.models.squeezenet1_1,
}


@pytest.fixture
def weights(tmp_path):
    """Return a factory that saves seeded backbone weights with torchvision's parameter names."""
    return lambda net: save_backbone(tmp_path / f'{net}.pth', BACKBONES[net].__name__)


def to_tensor(image):
    return torch.from_numpy(image[..., ::-1].copy()).permute(2, 0, 1).unsqueeze(0).float() / 127.5 - 1


@pytest.mark.parametrize('net', LPIPS_NETS)
def test_lpips_matches_the_lpips_package(net, weights, moving, monkeypatch):
    path = weights(net)
    distance = LpipsDistance(net, weights=path)

    def build(pretrained=True, **_):
        with torch.device('meta'):
            network = BACKBONES[net](weights=None)
        network.load_state_dict(torch.load(path), strict=False, assign=True)  # the file has no classifier layers
        return network

    monkeypatch.setattr(torchvision.models, BACKBONES[net].__name__, build)  # replaces the package's download
    reference = lpips.LPIPS(net=net, version='0.1', verbose=False)
    img, img2 = moving(3, 1, 2)
    with torch.no_grad():
        expected = reference(to_tensor(img), to_tensor(img2)).item()
    assert expected > 1e-3
    assert distance(img, img2) == pytest.approx(expected, rel=1e-5)
    assert distance(img, img) == 0


def test_lpips_distinguishes_custom_from_official_weights(weights):
    path = weights('alex')
    distance = LpipsDistance('alex', weights=path)
    assert not distance.is_published
    digest = hashlib.sha256(path.read_bytes()).hexdigest()[:8]
    assert distance.origin == f'{path} (SHA-256 {digest}), not the published alexnet-owt-7be5be79.pth'


def test_random_weights_are_deterministic_and_preserve_rng_state(moving):
    torch.manual_seed(5)
    before = torch.random.get_rng_state()
    distance = LpipsDistance(random_weights=True)
    assert torch.equal(torch.random.get_rng_state(), before)
    assert not distance.is_published
    assert 'not LPIPS' in distance.origin
    img, img2 = moving(3, 1, 2)
    assert distance(img, img2) == LpipsDistance(random_weights=True)(img, img2)


def test_invalid_weights_and_arguments_are_rejected(weights, tmp_path):
    with pytest.raises(CheckpointError, match='nowhere.pth does not exist'):
        LpipsDistance(weights=tmp_path / 'nowhere.pth')
    (tmp_path / 'broken.pth').write_bytes(b'no weights')
    with pytest.raises(CheckpointError, match='broken.pth.*checkpoint'):
        LpipsDistance(weights=tmp_path / 'broken.pth')
    with pytest.raises(CheckpointError, match=r'features.0.weight.*\(64, 3, 11, 11\)'):
        LpipsDistance(weights=weights('squeeze'))
    with pytest.raises(ValueError, match='alex, vgg, squeeze'):
        LpipsDistance('resnet', random_weights=True)
    with pytest.raises(ValueError, match='random'):
        LpipsDistance(weights=weights('alex'), random_weights=True)


@pytest.fixture
def cache(tmp_path, monkeypatch):
    """Return the cache path of the published AlexNet weights, in an empty temporary cache."""
    monkeypatch.setenv('TORCH_HOME', str(tmp_path))
    monkeypatch.delenv('TORCH_FORCE_WEIGHTS_ONLY_LOAD', raising=False)
    load_network.cache_clear()
    path = tmp_path / 'hub' / 'checkpoints' / 'alexnet-owt-7be5be79.pth'
    path.parent.mkdir(parents=True)
    return path


def assert_hash_mismatch(call, path):
    with pytest.raises(CheckpointError, match=r'LPIPS: .*alexnet-owt-7be5be79.pth') as caught:
        call()
    assert hashlib.sha256(path.read_bytes()).hexdigest() in str(caught.value)
    assert '7be5be791159472b1fbf3c69796f7cb3' in str(caught.value)
    assert 'https://' in str(caught.value)


def test_cached_weights_with_wrong_hash_are_rejected(cache, weights):
    cache.write_bytes(weights('alex').read_bytes())
    assert_hash_mismatch(LpipsDistance, cache)
    assert_hash_mismatch(LPIPS_WEIGHTS.check, cache)
    assert not LpipsDistance(weights=cache).is_published  # an explicit path is accepted, but marked as unpublished


def test_loading_cached_weights_does_not_execute_pickled_code(cache, tmp_path):
    marker = tmp_path / 'executed'
    with cache.open('wb') as file:
        pickle.dump(Payload(marker), file)
    assert_hash_mismatch(LpipsDistance, cache)
    assert_hash_mismatch(LPIPS_WEIGHTS.check, cache)
    with pytest.raises(CheckpointError, match='alexnet-owt-7be5be79.pth.*checkpoint'):
        LpipsDistance(weights=cache)
    assert not marker.exists()
    pickle.loads(cache.read_bytes())
    assert marker.exists()  # confirms that unpickling would have run the payload


@pytest.mark.parametrize(('net', 'file'), [('alex', 'alexnet_features.pth'), ('squeeze', 'squeezenet_features.pth')])
@needs_data(PUBLISHED / 'alexnet_features.pth', PUBLISHED / 'squeezenet_features.pth')
def test_official_lpips_weights_are_recognized_by_content(net, file, tmp_path):
    weights = torch.load(PUBLISHED / file)
    assert LpipsDistance(net, weights=PUBLISHED / file).is_published
    next(iter(weights.values())).view(-1)[0] += 1e-6
    torch.save(weights, tmp_path / 'other.pth')
    assert not LpipsDistance(net, weights=tmp_path / 'other.pth').is_published
