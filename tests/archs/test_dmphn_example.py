"""Tests for the DMPHN example in options/published."""

import runpy

import pytest
import torch
from basicsr.utils.registry import ARCH_REGISTRY
from safetensors.torch import load_file

from tests.archs.fingerprints import assert_fingerprint, frames
from tests.helpers import REPOSITORY, TEST_DATA, needs_data

WEIGHTS = TEST_DATA / 'weights/dmphn_1_2_4_fp16.safetensors'


@pytest.fixture
def example(monkeypatch):
    monkeypatch.setattr(ARCH_REGISTRY, '_obj_map', {})
    return runpy.run_path(str(REPOSITORY / 'options/published/dmphn.py'))


@needs_data(WEIGHTS)
def test_output_matches_the_published_network(example):
    net = example['DMPHN']()
    net.load_state_dict(load_file(WEIGHTS))
    assert_fingerprint(net(frames(1, 3, 32, 48)), (1, 3, 32, 48), [0.500244, 0.164434, 0.500936, 0.492090, 0.659363])


def test_images_in_a_batch_are_independent(example):
    net, images = example['DMPHN'](num_feat=2), torch.rand(3, 3, 16, 24)
    torch.testing.assert_close(net(images)[1:2], net(images[1:2]))


def test_merge_combines_six_files_and_never_overwrites(example, tmp_path):
    net = example['DMPHN'](num_feat=2)
    for name, part in net.named_children():
        torch.save(part.state_dict(), tmp_path / f'{name[:-1]}_lv{name[-1]}.pkl')
    example['merge'](tmp_path, target := tmp_path / 'new/dmphn.safetensors')
    torch.testing.assert_close(load_file(target), net.state_dict())
    with pytest.raises(FileExistsError):
        example['merge'](tmp_path, target)
