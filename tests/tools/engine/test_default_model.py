"""Tests for the default models: the artifacts that they must not add, and how ``dlvr restore`` selects them."""

import cv2
import numpy as np
import pytest

from dlvr_plugin.cli.main import main
from dlvr_plugin.data.preparation.demo_clips import load_photograph
from dlvr_plugin.tools.engine.bundled_models import find_model
from tests.benchmarks.scripts import import_script
from tests.cli.restore_files import read_frames, write_frames
from tests.tools.engine.restoring import film, restore

degrade = import_script('restore_settings').degrade


def false_color(name):
    """Return the largest difference between the channels of a restored gray film."""
    gray = [np.repeat(frame[..., 1:2], 3, axis=2) for frame in film('motorcycle', 4)]
    return np.ptp(restore(name, *gray), axis=2).max()


def mosaic(name):
    """Return the RMS of the detail finer than an input pixel on soft, compressed fur, which has no such detail."""
    fur = cv2.GaussianBlur(load_photograph('chelsea')[20:84, 200:264], (0, 0), 0.8)
    result = restore(name, *degrade([fur] * 6, 'crf23'))[..., 1]
    return (result - cv2.GaussianBlur(result, (0, 0), len(result) / 256)).std()


def fraying(name):
    """Return how much a straight, horizontal cartoon outline varies along its length in a noisy clip."""
    image = np.full((32, 64, 3), (230, 190, 90), float)
    image[16:], image[15:17] = (90, 150, 200), 20
    noise = np.random.default_rng(0).normal(0, 4, (6, 32, 64, 1))
    result = restore(name, *(cv2.GaussianBlur(image, (0, 0), 0.7) + noise).clip(0, 255).astype(np.uint8))[..., 1]
    scale = len(result) // 32
    return scale * np.diff(result[13 * scale : 19 * scale, 16:-16]).std()


@pytest.mark.parametrize(('measure', 'limit'), [(false_color, 0), (mosaic, 2), (fraying, 8.3)])
def test_default_models_do_not_add_artifacts(measure, limit):
    assert max(map(measure, ('footage_sharp', 'footage', 'footage_x2'))) <= limit


@pytest.mark.parametrize('kind', ['clean', 'soft', 'crf23', 'crf30'])
@pytest.mark.parametrize(('name', 'scale'), [('footage_sharp', 4), ('footage', 4), ('footage_x2', 2)])
def test_default_models_are_more_accurate_than_bicubic_upscaling(name, scale, kind):
    truth = load_photograph('motorcycle')[100:356, 200:520]
    low = degrade([cv2.resize(truth, None, fx=1 / scale, fy=1 / scale, interpolation=cv2.INTER_AREA)] * 3, kind)[-1]
    bicubic = cv2.resize(low, None, fx=scale, fy=scale, interpolation=cv2.INTER_CUBIC)
    assert cv2.PSNR(restore(name, low).astype(np.uint8), truth) > cv2.PSNR(bicubic, truth)


def run(source, target, *flags):
    assert main(['restore', str(source), '-o', str(target), *flags]) == 0
    return read_frames(target)


@pytest.mark.parametrize(
    ('flags', 'model'),
    [
        ([], 'footage_sharp'),
        (['--outscale', '3'], 'footage_sharp'),
        (['--height', '66'], 'footage_sharp'),
        (['--outscale', '2'], 'footage_x2'),
        (['--outscale', '1'], 'footage_x2'),
        (['--height', '64'], 'footage_x2'),
        (['--size', '60x1080'], 'footage_x2'),
    ],
)
def test_default_model_depends_on_the_output_size_and_removes_flicker(tmp_path, flags, model):
    source = write_frames(tmp_path / 'in', film('motorcycle', 2))
    expected = run(source, tmp_path / 'named', *flags, '--model', str(find_model(model)), '--steady')
    np.testing.assert_array_equal(run(source, tmp_path / 'default', *flags), expected)


def test_named_model_is_used_for_any_output_size(tmp_path):
    source = write_frames(tmp_path / 'in', film('motorcycle', 1))
    named = run(source, tmp_path / 'a', '--outscale', '2', '--model', 'footage_sharp')
    assert not np.array_equal(named, run(source, tmp_path / 'b', '--outscale', '2'))


def test_model_is_chosen_per_input_and_finished_inputs_are_skipped(tmp_path, capsys):
    images = film('motorcycle', 2)
    write_frames(tmp_path / 'in/large', images)
    write_frames(tmp_path / 'in/small', [image[:16, :20] for image in images])
    words = ['restore', str(tmp_path / 'in'), '--height', '64', '-o', str(tmp_path / 'out')]
    assert main(words) == 0
    for clip, model in (('large', 'footage_x2'), ('small', 'footage_sharp')):
        expected = run(tmp_path / 'in' / clip, tmp_path / clip, '--height', '64', '--model', model)
        np.testing.assert_array_equal(read_frames(tmp_path / 'out' / clip), expected)
    capsys.readouterr()
    assert main(words) == 0
    assert capsys.readouterr().out.count('already done') == 2


def test_footage_still_removes_flicker_by_default(tmp_path):
    source = write_frames(tmp_path / 'in', film('motorcycle', 2))
    expected = run(source, tmp_path / 'a', '--model', str(find_model('footage')), '--steady')
    np.testing.assert_array_equal(run(source, tmp_path / 'b', '--model', 'footage'), expected)


@pytest.mark.parametrize('flag', ['--blend', '--opt'])
def test_flag_that_refers_to_a_model_requires_one(tmp_path, host_log, flag):
    source = write_frames(tmp_path / 'in', film('motorcycle', 1))
    assert main(['restore', source, '-o', str(tmp_path / 'out'), flag, str(find_model('footage'))]) == 1
    assert '--model' in host_log[-1]
