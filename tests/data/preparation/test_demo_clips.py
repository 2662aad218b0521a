import cv2
import numpy as np
import pytest

from dlvr_plugin.data.preparation.demo_clips import DEMO_CLIPS, Motion, load_photograph, make_demo_clips, render_clip
from tests.helpers import REPOSITORY
from tests.warm_python import run_python


@pytest.mark.parametrize('pan', [(1.5, 0.0), (-0.5, 2.0)])
def test_camera_pan_matches_shift_estimated_by_phase_correlation(pan):
    photo = load_photograph('coffee')
    first, second = render_clip(photo, Motion(pan=pan), num_frames=2, size=(128, 160))
    grey = [cv2.cvtColor(frame, cv2.COLOR_RGB2GRAY).astype(np.float64) for frame in (first, second)]
    (dx, dy), _ = cv2.phaseCorrelate(*grey, cv2.createHanningWindow((160, 128), cv2.CV_64F))
    # The view moves over the photograph, so the image content moves in the opposite direction.
    assert (-dx, -dy) == pytest.approx(pan, abs=0.15)


def test_foreground_moves_independently_of_background():
    photo = load_photograph('coffee')
    still = list(render_clip(photo, Motion(), num_frames=3, size=(96, 96)))
    moved = list(render_clip(photo, Motion(foreground=(4.0, 0.0)), num_frames=3, size=(96, 96)))
    assert all(np.array_equal(frame, still[0]) for frame in still)
    changed = [np.argwhere((a != b).any(axis=-1)) for a, b in zip(still, moved, strict=True)]
    centers = [points.mean(axis=0) for points in changed]
    assert centers[2][1] - centers[0][1] == pytest.approx(8.0, abs=1.5)
    assert centers[2][0] == pytest.approx(centers[0][0], abs=1.0)


def test_demo_clips_use_reds_layout(tmp_path):
    make_demo_clips(tmp_path / 'demo', num_frames=3, size=(48, 64))
    names = list(DEMO_CLIPS)
    gt = cv2.imread(str(tmp_path / 'demo/train_sharp/007/00000002.png'))
    lq = cv2.imread(str(tmp_path / 'demo/train_sharp_bicubic/X4/007/00000002.png'))
    assert (gt.shape, lq.shape) == ((48, 64, 3), (12, 16, 3))
    meta = (tmp_path / 'demo/meta_info_demo_GT.txt').read_text().splitlines()
    assert meta == [f'{name} 3 (48,64,3)' for name in names]
    assert (tmp_path / 'demo/meta_info_demo_val_GT.txt').read_text() == '000 3 (48,64,3)\n'
    with pytest.raises(FileExistsError, match='demo.*exists'):
        make_demo_clips(tmp_path / 'demo', num_frames=3, size=(48, 64))
    with pytest.raises(ValueError, match='multiples of 4, got 50x64'):
        make_demo_clips(tmp_path / 'odd', num_frames=3, size=(50, 64))


@pytest.mark.extended
def test_texture_script_writes_three_moving_clips_and_rejects_unused_flags(tmp_path):
    command = [REPOSITORY / 'scripts/data_preparation/make_demo_clips.py', '--textures', tmp_path / 'x']
    refused = run_python([*command, '--num_frames', '5'])
    assert (refused.returncode, list(tmp_path.iterdir())) == (2, [])
    assert 'no effect with --textures' in refused.stderr
    assert run_python(command).returncode == 0
    for name in ('fur', 'grass', 'gravel'):
        frames = [cv2.imread(str(path)) for path in sorted((tmp_path / 'x' / name).glob('*.png'))]
        assert np.shape(frames) == (20, 128, 256, 3)
        assert not np.array_equal(frames[0], frames[1])
