from urllib.error import URLError

import cv2
import numpy as np
import pytest


@pytest.fixture
def texture():
    """Return a smooth uint8 texture (144, 176, 3) that is larger than the frames cropped from it."""
    noise = np.random.default_rng(0).integers(0, 256, (144, 176, 3)).astype(np.uint8)
    smooth = cv2.GaussianBlur(noise, (0, 0), 2).astype(np.float32)
    return np.clip((smooth - 128) * 4 + 128, 0, 255).astype(np.uint8)


@pytest.fixture
def moving(texture):
    """Return a factory for 96x128 clips in which the texture moves by (dx, dy) pixels per frame."""

    def make(dx, dy, num_frames=4):
        return [
            np.ascontiguousarray(texture[20 - dy * t : 116 - dy * t, 20 - dx * t : 148 - dx * t])
            for t in range(num_frames)
        ]

    return make


@pytest.fixture
def offline(tmp_path, monkeypatch):
    """Disable downloads and return the empty weight cache folder."""

    def fail(*_, **__):
        raise URLError('no network')

    monkeypatch.setenv('TORCH_HOME', str(tmp_path / 'home'))
    monkeypatch.setattr('torch.hub.urlopen', fail)
    folder = tmp_path / 'home' / 'hub' / 'checkpoints'
    folder.mkdir(parents=True)
    return folder
