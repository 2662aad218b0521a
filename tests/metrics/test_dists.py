import importlib
import types

import cv2
import pytest
import torch
from torchvision.models.vgg import cfgs, make_layers

from dlvr_plugin.core.errors import CheckpointError, DataError
from dlvr_plugin.metrics.dists import DISTS_WEIGHTS, DistsDistance, DistsNetwork
from dlvr_plugin.weights.pretrained import cached_path, published_digest

dists = importlib.import_module('dlvr_plugin.metrics.dists')  # the package has a function of this name


@pytest.fixture
def backbone():
    """Return the VGG16 layers with seeded random weights that preserve the scale of the activations."""
    layers = make_layers(cfgs['D'])
    for parameter in layers.parameters():
        if parameter.ndim > 1:
            torch.nn.init.kaiming_normal_(parameter, nonlinearity='relu')
        else:
            torch.nn.init.normal_(parameter, std=0.1)
    return layers


@pytest.fixture
def weights(backbone, tmp_path):
    """Save the backbone's weights in torchvision format and return the path."""
    path = tmp_path / 'vgg16.pth'
    torch.save({f'features.{name}': value for name, value in backbone.state_dict().items()}, path)
    return path


@pytest.mark.parametrize('size', [(64, 80), (67, 51)])
def test_dists_matches_the_official_implementation(backbone, weights, moving, monkeypatch, size):
    package = pytest.importorskip('DISTS_pytorch.DISTS_pt')
    monkeypatch.setattr(package.models, 'vgg16', lambda **_: types.SimpleNamespace(features=backbone))
    reference = package.DISTS(load_weights=False)
    learned = torch.load(dists._file_of_package())
    reference.alpha.data, reference.beta.data = learned['alpha'], learned['beta']
    distance = DistsDistance(weights=weights)
    img, img2 = (frame[: size[0], : size[1]] for frame in moving(3, 1, 2))
    for one, other in ((img, img2), (cv2.GaussianBlur(img2, (0, 0), 2), img2)):
        tensors = [package.transforms.ToTensor()(each[..., ::-1].copy())[None] for each in (one, other)]
        expected = reference(*tensors).item()
        assert expected > 1e-3
        assert distance.distance(distance.maps(one), distance.maps(other)) == pytest.approx(expected, abs=1e-5)
    assert distance.distance(distance.maps(img), distance.maps(img)) == pytest.approx(0, abs=1e-6)


def test_texture_and_structure_terms_match_closed_form_values():
    network = DistsNetwork()
    first_three, none = torch.zeros(1475), torch.zeros(1475)
    first_three[:3] = 5  # weigh() normalizes the sum
    maps, maps2 = ([torch.full((1, 3, 4, 4), value), *[torch.zeros(1, c, 1, 1) for c in (64, 128, 256, 512, 512)]]
                   for value in (0.25, 0.5))  # fmt: skip
    network.weigh(first_three, none)
    assert float(network.distance(maps, maps2)) == pytest.approx(1 - 0.250001 / 0.312501, rel=1e-5)
    network.weigh(none, first_three)
    assert float(network.distance(maps, maps2)) == pytest.approx(0)  # both images are flat
    checks = torch.tensor([0.0, 1.0] * 8).view(1, 1, 4, 4).expand(1, 3, 4, 4)  # a variance of 1/4
    opposite = [[image, *maps[1:]] for image in (checks, 1 - checks)]
    assert float(network.distance(*opposite)) == pytest.approx(1 - (1e-6 - 0.5) / (0.5 + 1e-6), rel=1e-5)


def test_shorter_side_resize_matches_pillow(weights, texture):
    package = pytest.importorskip('DISTS_pytorch.DISTS_pt')
    from PIL import Image

    large = cv2.resize(texture, (640, 520), interpolation=cv2.INTER_CUBIC)
    expected = package.prepare_image(Image.fromarray(large[..., ::-1].copy()), resize=True)
    found = DistsDistance(weights=weights).maps(large, size='shorter-256')[0]
    assert found.shape == (1, 3, 256, 315)
    assert (found - expected).abs().max() < 1.01 / 255  # one gray level of rounding error
    assert DistsDistance(weights=weights).maps(texture, size='shorter-256')[0].shape == (1, 3, 144, 176)


@pytest.mark.usefixtures('offline')
def test_dists_download_error_includes_install_hint(weights, monkeypatch):
    monkeypatch.setattr(dists, '_PACKAGE', 'no-package-of-this-name')
    with pytest.raises(DataError, match=r'DISTS_weights-f5e65c96.pth.*no network.*pip install'):
        DistsDistance(weights=weights)
    assert 'DISTS_weights-f5e65c96.pth' in DISTS_WEIGHTS.check()


def test_dists_weights_with_wrong_hash_are_rejected(offline, weights, monkeypatch):
    path = dists._file_of_package()
    if path is None:
        pytest.skip('DISTS-pytorch is not installed')
    url = dists._LEARNED_URL
    assert published_digest(url).startswith(cached_path(url).stem.rsplit('-', 1)[1])
    by_package = DistsDistance(weights=weights).model
    assert float(by_package.alpha.sum() + by_package.beta.sum()) == pytest.approx(1)
    monkeypatch.setattr(dists, '_PACKAGE', 'no-package-of-this-name')
    cached_path(url).write_bytes(path.read_bytes())
    assert torch.equal(DistsDistance(weights=weights).model.alpha, by_package.alpha)
    torch.save({'alpha': torch.zeros(1475), 'beta': torch.ones(1475)}, cached_path(url))
    with pytest.raises(CheckpointError, match='DISTS_weights-f5e65c96.pth.*expected f5e65c96'):
        DistsDistance(weights=weights)
