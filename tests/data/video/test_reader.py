import cv2
import numpy as np
import pytest
import skimage.data

from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.data.clips.clip_store import ClipStore
from dlvr_plugin.data.preparation import frame_sources
from dlvr_plugin.data.preparation.build import prepare_store
from dlvr_plugin.data.video.reader import read_video, split_scenes
from tests.helpers import write_video


def scene(color, num_frames, size=(64, 96)):
    """Yield frames of a disc that moves over a colored background."""
    for index in range(num_frames):
        frame = np.full((*size, 3), color, np.uint8)
        cv2.circle(frame, (10 + 3 * index, size[0] // 2), 8, (255, 255, 255), -1)
        yield frame


THREE_SCENES = [((200, 30, 30), 12), ((20, 60, 20), 3), ((250, 240, 90), 9)]


@pytest.fixture
def videos(tmp_path):
    folder = tmp_path / 'videos'
    folder.mkdir()
    write_video(folder / 'my holiday.avi', (frame for color, number in THREE_SCENES for frame in scene(color, number)))
    write_video(folder / 'still.avi', scene((90, 90, 90), 8))
    return folder


@pytest.mark.parametrize(
    ('threshold', 'min_frames', 'expected'),
    [
        (27.0, 1, [(0, 12), (1, 3), (2, 9)]),
        (27.0, 5, [(0, 12), (1, 9)]),  # the short scene is skipped, and the numbering has no gap
        (27.0, 12, [(0, 12)]),
        (0, 1, [(0, 24)]),
        (200.0, 1, [(0, 24)]),
    ],
)
def test_scenes_are_split_at_cuts(threshold, min_frames, expected):
    frames = [frame for color, number in THREE_SCENES for frame in scene(color, number)]
    found: dict[int, list[int]] = {}
    for number, index, frame in split_scenes(frames, threshold=threshold, min_frames=min_frames):
        found.setdefault(number, []).append(index)
        assert frame.shape == (64, 96, 3)
    assert [(number, len(indices)) for number, indices in found.items()] == expected
    assert all(indices == list(range(len(indices))) for indices in found.values())


def test_scene_detection_distinguishes_cuts_from_fast_motion():
    stripes = np.zeros((64, 96, 3), np.uint8)
    stripes[:, ::2] = 110
    pan = [np.roll(cv2.resize(stripes[:, :12], (96, 64)), 8 * index, axis=1) for index in range(20)]
    cut = pan[:12] + [255 - frame for frame in pan[12:]]
    assert {scene for scene, _, _ in split_scenes(pan, threshold=10)} == {0}
    found = [scene for scene, _, _ in split_scenes(cut, threshold=10)]
    assert found == [0] * 12 + [1] * 8


@pytest.mark.parametrize(
    ('choice', 'expected'),
    [
        ({'num_workers': 2}, ['my_holiday_000', 'my_holiday_001', 'still_000']),
        ({'clips': ['my holiday_001']}, ['my_holiday_001']),
        ({'clips': ['my_holiday_000', 'still']}, ['my_holiday_000', 'still_000']),  # names as in the dataset
        ({'exclude_clips': ['my holiday_000', 'still']}, ['my_holiday_001']),
        ({'clips': ['my holiday', 'my holiday_001']}, ['my_holiday_000', 'my_holiday_001']),
    ],
)
def test_prepared_dataset_contains_selected_scenes(videos, tmp_path, choice, expected):
    prepare_store(videos, tmp_path / 'store.lmdb', min_frames=5, **choice)
    store = ClipStore(tmp_path / 'store.lmdb')
    assert list(store.clips) == expected
    frames = list(read_video(videos / 'my holiday.avi'))
    if 'my_holiday_001' in expected:
        assert np.array_equal(list(store.read_frames(store.clips['my_holiday_001'])), frames[15:])


@pytest.mark.parametrize(
    ('choice', 'message'),
    [
        ({'clips': ['my holiday_002']}, 'my holiday_002.*my holiday_000.*my holiday_001'),
        ({'clips': ['garden_000']}, 'garden_000.*my holiday, still.*my holiday'),
        ({'clips': ['still_000'], 'scene_threshold': 0}, r'still_000.*my holiday, still\.$'),
        ({'exclude_clips': ['my holiday', 'still']}, r'(?i)\bno(thing)?\b.*videos'),
    ],
)
def test_unknown_scenes_and_empty_selection_are_rejected(videos, tmp_path, choice, message):
    with pytest.raises(DataError, match=message):
        prepare_store(videos, tmp_path / 'store.lmdb', min_frames=5, **choice)


def test_preparing_scene_subset_warns_instead_of_failing_on_low_disk_space(videos, tmp_path, host_log, monkeypatch):
    full = type('Usage', (), {'free': 10})
    monkeypatch.setattr('dlvr_plugin.data.preparation.build.shutil.disk_usage', lambda path: full)
    with pytest.raises(OSError, match='disk space'):
        prepare_store(videos, tmp_path / 'all.lmdb')
    prepare_store(videos, tmp_path / 'scene.lmdb', clips=['still_000'])
    assert any('free' in message and 'scenes' in message for message in host_log)


@pytest.mark.parametrize('scene_threshold', [27.0, 0])
def test_seconds_per_minute_option_keeps_first_seconds_of_each_minute(tmp_path, monkeypatch, host_log, scene_threshold):
    monkeypatch.setattr(frame_sources.VideoSource, 'frame_rate', 0.5)
    write_video(tmp_path / 'long.avi', (np.full((64, 96, 3), 60 + 2 * number, np.uint8) for number in range(95)))
    choice = {'scene_threshold': scene_threshold, 'min_frames': 5, 'seconds_per_minute': 16}
    prepare_store(tmp_path / 'long.avi', tmp_path / 'parts.lmdb', **choice)
    assert '29 frames' in host_log[0]
    store = ClipStore(tmp_path / 'parts.lmdb')
    means = {
        name: [round(frame.mean() / 2) - 30 for frame in store.read_frames(clip)] for name, clip in store.clips.items()
    }
    assert means == {
        f'long_{part:03d}': list(range(30 * part, 30 * part + (8 if part < 3 else 5))) for part in range(4)
    }
    with pytest.raises(InvalidValueError, match='--seconds-per-minute'):
        prepare_store(tmp_path / 'parts.lmdb', tmp_path / 'x.lmdb', seconds_per_minute=1)


def test_resume_skips_finished_videos_and_reports_skipped_frames(videos, tmp_path, monkeypatch, host_log):
    write_video(videos / 'z.avi', scene((10, 200, 10), 20))
    started = []

    def failing(self, **options):
        if options:  # not the size estimate, which reads one frame
            started.append(self.path.name)
            if self.path.name == 'z.avi':
                raise DataError('z.avi is broken')
        return read_bgr(self, **options)

    read_bgr = frame_sources.VideoSource.read_bgr
    monkeypatch.setattr(frame_sources.VideoSource, 'read_bgr', failing)
    with pytest.raises(DataError, match='z.avi is broken'):
        prepare_store(videos, tmp_path / 'videos.lmdb', min_frames=5)
    (videos / 'z.avi').unlink()
    prepare_store(videos, tmp_path / 'videos.lmdb', min_frames=5)
    assert started == ['my holiday.avi', 'still.avi', 'z.avi']
    assert '29 frames' in host_log[-2]
    assert all(part in host_log[-1] for part in ('3 frames', '5 frames', 'my holiday.avi', '--min-frames 1'))
    assert '--scene-threshold 0' in host_log[-1]
    prepare_store(videos, tmp_path / 'all.lmdb')
    assert '32 frames' in host_log[-1]
    with pytest.raises(DataError, match=r'\b8 .*still.avi.*--min-frames 1'):
        prepare_store(videos, tmp_path / 'none.lmdb', min_frames=50)


def test_conflicting_or_invalid_video_files_are_rejected(videos, tmp_path):
    write_video(videos / 'still.mkv', scene((10, 10, 10), 3))
    with pytest.raises(DataError, match='still.avi and still.mkv'):
        prepare_store(videos, tmp_path / 'x.lmdb')
    (videos / 'still.mkv').rename(videos / 'no.mp4').write_bytes(b'no video')
    with pytest.raises(DataError, match='no.mp4 cannot be opened as a video'):
        prepare_store(videos, tmp_path / 'x.lmdb')


def shaking(photo, num_frames):
    for left, top in np.random.default_rng(0).integers(0, 40, (num_frames // 2, 2)):
        yield from [photo[top : top + 216, left : left + 384]] * 2  # each jolt follows a still frame


@pytest.mark.parametrize('has_bars', [False, True])
def test_camera_shake_is_not_a_cut_but_another_shot_is(has_bars):
    frames = np.stack([*shaking(skimage.data.astronaut(), 20), *shaking(skimage.data.coffee(), 20)])
    frames[:, : 20 * has_bars] = 0
    assert [scene for scene, _, _ in split_scenes(frames)] == [0] * 20 + [1] * 20


def test_video_that_an_earlier_version_split_in_part_starts_over(videos, tmp_path, monkeypatch):
    def interrupted(frames, **options):
        yield from ((5, index, frame) for index, frame in enumerate(frames))  # a scene that is no longer found
        raise DataError('interrupted')

    with monkeypatch.context() as earlier:
        earlier.setattr(frame_sources, 'CUT_DETECTION', '')
        earlier.setattr(frame_sources, 'split_scenes', interrupted)
        with pytest.raises(DataError, match='interrupted'):
            prepare_store(videos / 'still.avi', tmp_path / 'clips.lmdb')
    prepare_store(videos / 'still.avi', tmp_path / 'clips.lmdb')
    assert list(ClipStore(tmp_path / 'clips.lmdb').clips) == ['still_000']
