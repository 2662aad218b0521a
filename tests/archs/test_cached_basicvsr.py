"""Tests for the cached BasicVSR features in options/published, against BasicSR's own network."""

import importlib
import random
import sys

import pytest
import torch
from basicsr.archs.basicvsr_arch import BasicVSR
from basicsr.utils.registry import ARCH_REGISTRY, DATASET_REGISTRY

from dlvr_plugin.core.errors import CheckpointError, DataError
from dlvr_plugin.ops.resize import bicubic_downsample, round_to_eight_bits
from tests.conftest import make_clip
from tests.helpers import REPOSITORY


@pytest.fixture
def script(monkeypatch):
    for registry in (ARCH_REGISTRY, DATASET_REGISTRY):
        monkeypatch.setattr(registry, '_obj_map', {})
    monkeypatch.syspath_prepend(REPOSITORY / 'scripts/benchmarks/quality')
    yield importlib.import_module('cache_basicvsr')
    for name in ('cache_basicvsr', 'basicvsr_cache'):
        del sys.modules[name]


@pytest.fixture
def weights(tmp_path):
    torch.manual_seed(0)
    torch.save({'params': BasicVSR(num_block=30).state_dict()}, tmp_path / 'net.pth')
    return tmp_path / 'net.pth'


def dataset(root, **options):
    return sys.modules['basicvsr_cache'].CachedBasicVSRDataset({'dataroot_gt': root, **options})


def test_reconstruction_from_the_features_equals_basicvsr(script):
    torch.manual_seed(0)
    net, reference, clip = script.CachedBasicVSR(num_block=1), BasicVSR(num_block=1), torch.rand(3, 3, 36, 40)
    for trunk in (net.backward_trunk, net.forward_trunk):
        trunk.main[0].weight.mul_(20)  # so that a wrong flow or order changes the result
    reference.load_state_dict(net.state_dict())
    with torch.no_grad():
        torch.testing.assert_close(net(net.propagate(clip)[None]), reference(clip[None]), atol=1e-3, rtol=1e-3)
        assert torch.equal(net(clip[None]), reference(clip[None]))  # as in dlvr restore
        single = sys.modules['basicvsr_cache'].CachedBasicVSRFrame(num_block=1)
        single.load_state_dict(net.state_dict())
        torch.testing.assert_close(single(net.propagate(clip)), reference(clip[None])[0], atol=1e-3, rtol=1e-3)
        with pytest.raises(DataError, match='as BasicVSR'):
            single(clip)


@pytest.mark.slow
def test_samples_are_aligned_and_a_second_run_adds_only_new_clips(script, weights, tmp_path):
    make_clip(tmp_path / 'clips/a', 3, (134, 140))
    script.cache_clips(weights, tmp_path / 'clips', tmp_path / 'cache')
    written = (tmp_path / 'cache/a/features.npy').stat().st_mtime_ns
    make_clip(tmp_path / 'clips/b', 2, (132, 132))
    script.cache_clips(weights, tmp_path / 'clips', tmp_path / 'cache')
    assert (tmp_path / 'cache/a/features.npy').stat().st_mtime_ns == written
    samples = dataset(tmp_path / 'cache', num_frame=2, gt_size=64)
    random.seed(0)
    for sample in (samples[0], samples[0], samples[1]):
        assert sample['lq'].shape == (2, 131, 16, 16)
        expected = round_to_eight_bits(bicubic_downsample(sample['gt']))
        torch.testing.assert_close(sample['lq'][:, :3, 2:-2, 2:-2], expected[..., 2:-2, 2:-2], atol=1e-3, rtol=0)
    with pytest.raises(DataError, match='num_frame=3'):
        dataset(tmp_path / 'cache', num_frame=3, gt_size=64)[1]
    test_set = sys.modules['basicvsr_cache'].CachedBasicVSRTestDataset
    options = {'dataroot_gt': tmp_path / 'clips', 'cache': tmp_path / 'cache', 'scale': 4}
    frames = test_set(options)
    assert len(frames) == 5
    for sample in (frames[2], frames[4]):
        expected = round_to_eight_bits(bicubic_downsample(sample['gt'][None]))[0]
        torch.testing.assert_close(sample['lq'][:3], expected, atol=1e-3, rtol=0)
    make_clip(tmp_path / 'clips/c', 2, (132, 132))
    with pytest.raises(DataError, match='2 frames of clip c'):
        test_set(options)
    features = tmp_path / 'cache/a/features.npy'
    features.write_bytes(features.read_bytes()[:1000])
    with pytest.raises(DataError, match=r'features\.npy is truncated'):
        test_set(options)


@pytest.mark.slow
def test_cached_outputs_are_crops_of_basicvsr_and_long_clips_count_more(script, weights, tmp_path):
    make_clip(tmp_path / 'clips/a', 3, (132, 140))
    make_clip(tmp_path / 'clips/b', 2, (132, 132))
    script.cache_clips(weights, tmp_path / 'clips', tmp_path / 'cache')
    with pytest.raises(DataError, match='--restored'):
        dataset(tmp_path / 'cache', restored=True)
    script.cache_clips(weights, tmp_path / 'clips', tmp_path / 'cache', restored=True)
    samples = dataset(tmp_path / 'cache', num_frame=2, gt_size=132, restored=True, by_length=True)
    assert [clip.name for clip in samples.clips] == ['a', 'a', 'b']
    sample, reference = samples[2], BasicVSR(num_block=30)
    reference.load_state_dict(torch.load(weights, weights_only=True)['params'])
    with torch.no_grad():
        expected = reference(round_to_eight_bits(bicubic_downsample(sample['gt']))[None])[0]
    torch.testing.assert_close(sample['lq'], expected, atol=2e-3, rtol=0)


def test_unusable_input_is_rejected(script, weights, tmp_path):
    make_clip(tmp_path / 'clips/small', 2, (64, 64))
    with pytest.raises(DataError, match='small'):
        script.cache_clips(weights, tmp_path / 'clips', tmp_path / 'cache')
    torch.save({'params': {'weight': torch.ones(1)}}, tmp_path / 'other.pth')
    with pytest.raises(CheckpointError, match=r'other\.pth'):
        script.cache_clips(tmp_path / 'other.pth', tmp_path / 'clips', tmp_path / 'cache')
    with pytest.raises(DataError, match='no cached clips'):
        dataset(tmp_path / 'cache')


def test_cache_is_not_reused_for_other_weights(script, weights, tmp_path):
    make_clip(tmp_path / 'clips/a', 2, (132, 132))
    script.cache_clips(weights, tmp_path / 'clips', tmp_path / 'cache')
    torch.save({'params': BasicVSR(num_block=30).state_dict()}, weights)
    with pytest.raises(DataError, match='other clips or weights'):
        script.cache_clips(weights, tmp_path / 'clips', tmp_path / 'cache')
