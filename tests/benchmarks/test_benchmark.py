"""The benchmark's data split and scores, and a run of its command on generated images and random weights."""

import os
import runpy
import shutil
from types import SimpleNamespace
from unittest.mock import patch

import cv2
import numpy as np
import pytest
import torch
import yaml
from basicsr.metrics import calculate_psnr
from basicsr.utils.registry import ARCH_REGISTRY
from safetensors.torch import load_file, save_file

from dlvr_plugin.metrics import METRICS
from dlvr_plugin.metrics.dists import DistsNetwork, dists
from dlvr_plugin.metrics.frames import Frame
from tests.benchmarks.scripts import QUALITY, import_script
from tests.conftest import make_clip
from tests.helpers import REPOSITORY, save_backbone
from tests.warm_python import run_python

dino, scores, tables = map(import_script, ('dino', 'scores', 'tables'))

OFFLINE_TRANSFORMERS = """
import torch, types
class AutoModel(torch.nn.Module):
    from_pretrained = classmethod(lambda cls, *args, **kwargs: cls())
    def forward(self, pixel_values):
        return types.SimpleNamespace(pooler_output=pixel_values.flatten(1))
"""


@pytest.fixture
def pixel_tokens(monkeypatch):
    monkeypatch.setattr(
        dino, 'load_dino', lambda: lambda pixel_values: SimpleNamespace(pooler_output=pixel_values.flatten(1))
    )


def test_no_image_or_scene_is_in_two_sets():
    photos_of = import_script('clean_photos').photos_of
    manifests = [
        yaml.safe_load((QUALITY / name).read_bytes())['sources']
        for name in ('clean_photos.yml', 'sources.yml', '../../bundled_model/basicvsr_clips.yml')
    ]
    photos = [photo for each in manifests for photo in photos_of(each)]
    assert len({photo.sha256 for photo in photos}) == len(photos)
    train, val = (
        {x.remote.split('/')[-2] for x in photos if x.output.startswith(f'DAVIS_{p}')} for p in ('train', 'val')
    )
    assert (len(train), len(val), train & val) == (15, 5, set())


def test_dino_distance_is_the_mean_over_tiles(pixel_tokens):
    truth, image = np.random.default_rng(0).integers(0, 256, (2, 182, 364, 3), np.uint8)
    image[:, :182] = truth[:, :182]
    a, b = (((x[:, 182:, ::-1] / 255 - [0.485, 0.456, 0.406]) / [0.229, 0.224, 0.225]).ravel() for x in (image, truth))
    expected = (1 - a @ b / np.linalg.norm(a) / np.linalg.norm(b)) / 2
    assert dino.dino_distance(Frame(image), Frame(truth)) == pytest.approx(expected, abs=1e-4)


def test_scores_use_the_documented_frames_of_each_clip(tmp_path, pixel_tokens):
    for seed, folder in enumerate(('gt', 'restored')):
        for length in (4, 5):
            make_clip(tmp_path / folder / str(length), length, (80, 80), seed=seed)

    def mean(metric, frames):
        def pair(clip, index):
            return [cv2.imread(str(sorted((tmp_path / x / clip).iterdir())[index])) for x in ('restored', 'gt')]

        return pytest.approx(np.mean([np.mean([metric(*pair(c, i)) for i in each]) for c, each in frames.items()]))

    networks = {name: METRICS[name].weights.load(random_weights=True) for name in ('lpips', 'dists')}
    with patch.dict(METRICS):
        (found,) = scores.score_set(tmp_path / 'gt', [tmp_path / 'restored'], networks, tmp_path / 'journal')
    assert found['psnr'] == mean(lambda a, b: calculate_psnr(a, b, 8), {'4': (1, 2), '5': (1, 2, 3)})
    assert found['dists'] == mean(lambda a, b: dists(a, b, random_weights=True), {'4': (1, 2), '5': (2,)})
    assert set(found) == set(tables.COLUMNS) - {'minutes', 'psnr_y', 'chroma_noise', 'color_drift'}


@pytest.mark.slow
def test_quick_mode_trains_the_last_decoder_resumes_and_notices_changed_data(tmp_path, monkeypatch):
    for folder in ('scripts/benchmarks/quality', 'options/published'):
        shutil.copytree(REPOSITORY / folder, tmp_path / folder)
    here = tmp_path / 'scripts/benchmarks/quality'
    for name in ('clean_photos.yml', 'sources.yml'):
        (here / name).write_text('sources: {}')  # nothing to download
    (here / 'transformers.py').write_text(OFFLINE_TRANSFORMERS)
    for part in ('train', 'val'):
        make_clip(tmp_path / 'datasets/clean_photos' / part, 1, (192, 192))
    torch.manual_seed(0)
    monkeypatch.setattr(ARCH_REGISTRY, '_obj_map', {})
    (weights := tmp_path / 'experiments/pretrained_models/dmphn_1_2_4.safetensors').parent.mkdir(parents=True)
    save_file(runpy.run_path(str(REPOSITORY / 'options/published/dmphn.py'))['DMPHN']().state_dict(), weights)
    save_backbone(here / 'alex.pth')
    torch.save(DistsNetwork().state_dict(), here / 'vgg.pth')

    def run():
        words = 'run.py deblurring --quick --iterations 2 --lpips-weights alex.pth --vgg-weights vgg.pth'
        command = [*words.split(), '--loss', 'Weak={loss_weight: 0.5}']
        environment = {**os.environ, 'PYTHONPATH': str(REPOSITORY)}
        return run_python(command, cwd=here, env=environment)

    assert (done := run()).returncode == 0, done.stderr
    rows = tables.read_csv(file := tmp_path / 'results/benchmark/deblurring/quick/scores.csv')
    assert {row['set'] for row in rows} == {'Validation'}
    assert [row['method'] for row in rows] == ['Starting model', 'Ours', 'Ours, blended', 'Weak']
    (checkpoint,) = tmp_path.glob('experiments/*Weak*/models/net_g_latest.pth')
    trained, written = torch.load(checkpoint)['params'], checkpoint.stat().st_mtime_ns
    assert {key.split('.')[0] for key, x in load_file(weights).items() if not torch.equal(x, trained[key])} == {
        'decoder1'
    }
    assert (run().returncode, tables.read_csv(file), checkpoint.stat().st_mtime_ns) == (0, rows, written)
    make_clip(tmp_path / 'datasets/clean_photos/val', 1, (192, 192), seed=1)
    assert 'other clips' in run().stderr
