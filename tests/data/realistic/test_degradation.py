import dataclasses
import hashlib
import random

import pytest
import torch
import torch.nn.functional as F

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.data.realistic import Chain, RealisticDegradation
from dlvr_plugin.data.realistic.presets import PRESETS
from dlvr_plugin.data.realistic.stages import Noise, ResizeToResult, Video
from tests.helpers import REPOSITORY
from tests.warm_python import run_python

ONLY_RESIZE = {'sinc': None, 'jpeg': None, 'video': None, 'modes': {'area': 1}}


def make(*, scale: int = 4, **section) -> RealisticDegradation:
    return RealisticDegradation.from_options({'type': 'realistic', **section}, scale=scale)


def clip(num_frames: int = 5, height: int = 96, width: int = 128) -> torch.Tensor:
    generator = torch.Generator().manual_seed(0)
    return F.interpolate(torch.rand(num_frames, 3, height // 8, width // 8, generator=generator), scale_factor=8)


@pytest.mark.parametrize('preset', PRESETS)
def test_degraded_frames_stay_correlated_with_source(preset):
    least = {'real_esrgan': 0.6, 'real_basicvsr': 0.4}.get(preset, 0.8)
    frames = F.interpolate(clip(1, 48, 64), scale_factor=2).expand(3, -1, -1, -1)  # squares of 16 x 16 pixels
    clean = F.avg_pool2d(frames, 4)
    rng = random.Random(7)
    for _ in range(6):
        lq = make(preset=preset).draw(rng, num_frames=3)(frames)
        assert torch.corrcoef(torch.stack((lq.flatten(), clean.flatten())))[0, 1] > least


@pytest.mark.parametrize('scale', [1, 2, 3, 4])
@pytest.mark.parametrize(('num_frames', 'height', 'width'), [(1, 96, 72), (3, 96, 72), (2, 24, 12), (2, 48, 48)])
def test_degradation_keeps_the_color_at_various_scales_and_input_sizes(scale, num_frames, height, width):
    color, rng = torch.tensor([0.2, 0.5, 0.8]), random.Random(0)
    frames = color.view(3, 1, 1) + 0.1 * (clip(num_frames, 96, 96)[..., :height, :width] - 0.5)
    for _ in range(3):
        lq = make(scale=scale, preset='real_basicvsr').draw(rng, num_frames=num_frames)(frames)
        assert lq.shape == (num_frames, 3, height // scale, width // scale)
        assert ((lq >= 0) & (lq <= 1)).all()
        torch.testing.assert_close(lq.mean((2, 3)), color.expand(num_frames, 3), atol=0.1, rtol=0)  # noisy


def test_degradation_only_resizes_when_all_stages_are_disabled():
    frames = clip()
    lq = make(first=None, second=None, last=ONLY_RESIZE).draw(random.Random(0), num_frames=5)(frames)
    expected = F.avg_pool2d(frames, 4).mul(255).round().div(255)
    torch.testing.assert_close(lq, expected, atol=1.01 / 255, rtol=0)  # ties may be rounded differently
    assert (lq - expected).abs().gt(1e-4).float().mean() < 0.01


def test_degradation_is_independent_of_torch_rng_state():
    degradation, frames = make(), clip()
    random.seed(5)
    torch.manual_seed(1)
    one = degradation.draw(random, num_frames=5)(frames)
    random.seed(5)
    torch.manual_seed(2)
    before = torch.random.get_rng_state()
    two = degradation.draw(random, num_frames=5)(frames)
    assert torch.equal(one, two)
    assert torch.equal(before, torch.random.get_rng_state())


def digest() -> str:
    """Return a hash of the output of one sampled chain per preset."""
    digest, rng = hashlib.sha256(), random.Random(11)
    for preset in PRESETS:
        lq = make(preset=preset).draw(rng, num_frames=5)(clip())
        digest.update(lq.mul(255).round().byte().numpy().tobytes())
    return digest.hexdigest()


@pytest.mark.slow
def test_degradation_is_bit_exact_across_processes():
    code = 'from tests.data.realistic.test_degradation import digest; print(digest())'
    run = run_python(['-c', code], cwd=REPOSITORY)
    assert run.stdout.strip() == digest()
    assert run.stderr == ''


def per_frame(preset: str) -> list[Chain]:
    """Return chains from a preset without the video codec stages, which depend on neighboring frames."""
    chains, rng = [], random.Random(2)
    for _ in range(4):
        chain = make(preset=preset).draw(rng, num_frames=8)
        stages = tuple(stage for stage in chain.stages if not isinstance(stage, Video))
        chains.append(dataclasses.replace(chain, stages=stages))
    return chains


@pytest.mark.parametrize('preset', PRESETS)
def test_chunked_degradation_matches_whole_clip(preset):
    frames = clip(8)
    for chain in per_frame(preset):
        whole = chain(frames)
        parts = torch.cat([chain(frames[:3]), chain(frames[3:4], first=3), chain(frames[4:], first=4)])
        assert torch.equal(whole, parts)


def test_noise_is_independent_across_frames():
    noise = Noise(kind='gaussian', strength=(20.0,) * 6, is_grey=False, seed=9)
    chain = Chain(scale=1, num_frames=6, stages=(noise,))
    frames = torch.full((3, 3, 64, 64), 0.5)
    early, late = chain(frames), chain(frames, first=2)
    assert torch.equal(early[2], late[0])
    for a, b in ((early[0], early[1]), (early[0], late[0]), (late[1], late[2])):
        assert abs(torch.corrcoef(torch.stack((a.flatten(), b.flatten())))[0, 1]) < 0.05


def test_degradation_rejects_invalid_frame_size_and_frame_indices():
    chain = Chain(scale=4, num_frames=5, stages=(ResizeToResult(mode='area'),))
    with pytest.raises(InvalidValueError, match='multiples of 4, got 98x128'):
        chain(torch.rand(5, 3, 98, 128))
    with pytest.raises(InvalidValueError, match='3 to 7.*5 frames'):
        chain(torch.rand(5, 3, 96, 128), first=3)
    with pytest.raises(InvalidValueError, match='-1 to 1.*5 frames'):
        chain(torch.rand(3, 3, 96, 128), first=-1)
