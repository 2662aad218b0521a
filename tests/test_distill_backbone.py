"""``scripts/bundled_model/distill_backbone.py`` uses only permitted photographs, and its result loads in the loss."""

import argparse
import importlib
from types import SimpleNamespace

import cv2
import numpy as np
import pytest
import torch
import torchvision
import yaml

from dlvr_plugin import LearnedPerceptualLoss
from dlvr_plugin.core.errors import DataError
from tests.helpers import REPOSITORY


@pytest.fixture
def script(monkeypatch, tmp_path):
    monkeypatch.syspath_prepend(REPOSITORY / 'scripts/bundled_model')
    script, files = importlib.import_module('distill_backbone'), {'train': {'a.jpg': ''}, 'val': {'b.jpg': ''}}
    sources = {'free': {'license': 'CC0', 'files': files}, 'copyleft': {'license': 'CC BY-SA 4.0', 'files': files}}
    (tmp_path / 'photos.yml').write_text(yaml.safe_dump({'sources': sources}))
    monkeypatch.setattr(script, 'MANIFEST', tmp_path / 'photos.yml')
    for part, name in (('train', 'a'), ('val', 'b')):
        (tmp_path / part).mkdir()
        for source in sources:
            image = np.random.default_rng(0).integers(0, 256, (130, 140, 3), np.uint8)
            cv2.imwrite(str(tmp_path / part / f'{source}_{name}.png'), image)
    return script


def test_photographs_with_a_share_alike_license_are_excluded(script, tmp_path):
    assert len(script.shippable_photos(tmp_path, 'train')) == 1
    with pytest.raises(DataError, match=r'free_a\.png'):
        script.shippable_photos(tmp_path / 'other', 'train')


@pytest.mark.slow
def test_student_is_trained_and_loads_as_a_backbone(script, tmp_path, monkeypatch):
    torch.manual_seed(0)
    teacher, net = torchvision.models.resnet18().state_dict(), torch.nn.Upsample(scale_factor=4)
    torch.save(teacher, tmp_path / 'teacher.pth')
    monkeypatch.setattr(script, 'load_model', lambda *a, **k: SimpleNamespace(generator=SimpleNamespace(net=net)))
    paths = {'photos': tmp_path, 'teacher': tmp_path / 'teacher.pth', 'output': tmp_path / 'student.pth'}
    script.distill(argparse.Namespace(**paths, restorer=None, opt=None, crops=2, steps=2))
    student = torch.load(paths['output'])
    assert torch.equal(student['conv1.weight'], teacher['conv1.weight'].half())
    assert not torch.equal(student['layer1.0.conv1.weight'], teacher['layer1.0.conv1.weight'].half())
    LearnedPerceptualLoss(backbone=paths['output']).load_state_dict(LearnedPerceptualLoss().state_dict())
    with pytest.raises(DataError, match="'steps': '2'.*'steps': '1'"):
        script.distill(argparse.Namespace(**paths, restorer=None, opt=None, crops=2, steps=1))
