"""Tests for ``dlvr restore --height`` and ``--size``."""

from fractions import Fraction
from types import SimpleNamespace

import av
import cv2
import numpy as np
import pytest

from dlvr_plugin.cli.main import main
from dlvr_plugin.tools.restoration.job import RestoreOptions, TargetSize, needed_scale, result_size
from tests.cli.restore_files import write_frames, write_model, write_video
from tests.data.video.ffmpeg_videos import ffmpeg
from tests.tools.restoration.videos import moving_images


@pytest.fixture
def restore(tmp_path):
    model = write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact')
    return lambda *words: main(['restore', *map(str, words), '--model', model])


@pytest.mark.parametrize(
    ('given', 'aspect', 'rotation', 'target', 'expected', 'scale'),
    [
        ((576, 720), '64/45', 0, (1080,), (1080, 1920), 8 / 3),  # 16:9 PAL DVD
        ((480, 720), '8/9', 0, (1080, 1920), (1080, 1440), 2.25),  # 4:3 NTSC DVD
        ((360, 640), '0', 90, (1080,), (608, 1080), 27 / 16),  # portrait phone video, stored on its side
        ((576, 720), '64/45', 270, (1920, 1080), (1080, 1920), 8 / 3),
        ((272, 640), '1', 0, (1080, 1920), (816, 1920), 3),
        ((360, 640), '1', 180, (721, 1283), (720, 1280), 2),
    ],
)
def test_target_size_and_needed_scale(given, aspect, rotation, target, expected, scale):
    source = SimpleNamespace(info=SimpleNamespace(size=given, sample_aspect_ratio=Fraction(aspect), rotation=rotation))
    options = RestoreOptions(target_size=TargetSize(*target))
    assert result_size(given, SimpleNamespace(scale=4), options, source=source) == expected
    assert needed_scale(source, options) == pytest.approx(scale)
    assert needed_scale(source, RestoreOptions(outscale=1.5)) == 1.5
    assert needed_scale(source, RestoreOptions()) is None


@pytest.mark.parametrize('suffix', ['.mp4', '.mkv'])
def test_rotated_anamorphic_video_gets_square_pixels(tmp_path, restore, suffix):
    wide = write_video(tmp_path / 'wide.mp4', (2,), sample_aspect_ratio=Fraction(4, 3))  # displayed as 64x32
    source, out = tmp_path / 'in.mp4', tmp_path / f'out{suffix}'
    ffmpeg('-display_rotation', '90', '-i', wide, '-c', 'copy', str(source))
    assert restore(source, '--height', 100, '-o', out, '--write', 'both') == 0
    assert restore(source, '--height', 100, '-o', out, '--preview', 1) == 0
    with av.open(str(out)) as container:
        stream = container.streams.video[0]
        assert (stream.width, stream.height, stream.sample_aspect_ratio) == (100, 50, 1)
        assert next(container.decode(stream)).rotation == 90
    for name in ('out/00000000.png', 'out_preview/after_1.png', 'out_preview/before_1.png'):
        assert cv2.imread(str(tmp_path / name)).shape == (100, 50, 3)


def test_each_image_of_a_batch_is_fitted_without_cropping(tmp_path, restore, host_log):
    write_frames(tmp_path / 'in', [*moving_images(1, (32, 48)), *moving_images(1, (48, 32))])
    assert restore(tmp_path / 'in' / '*.png', '--size', '90x60', '-o', tmp_path / 'fitted') == 0
    assert not any('bicubic' in line for line in host_log)
    assert [line[:6] for line in host_log if '--size 90x60' in line] == ['f1.png']
    assert restore(tmp_path / 'in' / '*.png', '-o', tmp_path / 'full') == 0
    for name, size in (('f0.png', (90, 60)), ('f1.png', (40, 60))):
        expected = cv2.resize(cv2.imread(str(tmp_path / 'full' / name)), size, interpolation=cv2.INTER_AREA)
        assert np.abs(cv2.imread(str(tmp_path / 'fitted' / name)).astype(int) - expected).mean() < 6


def test_target_beyond_the_model_scale_causes_a_warning(tmp_path, restore, host_log):
    assert restore(write_frames(tmp_path / 'in', moving_images(1)), '--height', 200) == 0
    assert any('192x128' in line and '300x200' in line for line in host_log)
    assert cv2.imread(str(tmp_path / 'in_200p' / 'f0.png')).shape == (200, 300, 3)
