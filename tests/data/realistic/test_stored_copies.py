"""Tests that realistically degraded datasets are bit-exact regardless of how the work is split or interrupted."""

import json
import random

import cv2
import numpy as np
import pytest
import torch

from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.data.clips import store_writer
from dlvr_plugin.data.clips.clip_store import ClipStore
from dlvr_plugin.data.preparation.build import prepare_store
from dlvr_plugin.data.preparation.items import Processing
from dlvr_plugin.data.realistic import degradation
from dlvr_plugin.data.realistic.degradation import RealisticDegradation, StoredCopy
from tests.conftest import make_clip
from tests.data.preparation.builds import kill_often, read_meta, read_records
from tests.helpers import write_video

# Always apply noise, which differs per frame, and a video codec, which processes frames together.
SECTION = {'preset': 'phone', 'first': {'noise': {'probability': 1.0}}, 'last': {'video': {'probability': 1.0}}}


DEGRADATION = RealisticDegradation.from_options(SECTION, scale=4)


def processing(codec='png', **changes):
    return Processing(codec=codec, degradation=StoredCopy(degradation=DEGRADATION, **changes))


def read_clip(root, name):
    store = ClipStore(root)
    return np.stack(list(store.read_frames(store.clips[name])))


def by_hand(images, rng, runs):
    """Apply a sampled chain directly to BGR images (T, h, w, 3), one run of frames at a time."""
    chain = DEGRADATION.draw(rng, num_frames=len(images))
    frames = torch.from_numpy(np.ascontiguousarray(images[..., ::-1])).permute(0, 3, 1, 2).float() / 255
    made = torch.cat([chain(frames[run.start : run.stop], first=run.start) for run in runs])
    return (made * 255).round().byte().permute(0, 2, 3, 1).numpy()[..., ::-1]


def test_offline_degradation_matches_in_memory_degradation(clip_root, monkeypatch):
    monkeypatch.setattr(degradation, '_LONGEST_RUN', 4)
    prepare_store(clip_root / 'GT', clip_root / 'lq', processing=processing(seed=3, copy=1))
    runs = [range(4), range(4, 7)]
    for name in ('000', '001', '002'):
        expected = by_hand(read_clip(clip_root / 'GT', name), random.Random(f'3 1 {name}'), runs)
        assert np.array_equal(read_clip(clip_root / 'lq', name), expected)


@pytest.mark.parametrize('codec', ['raw', 'png'])
def test_output_is_independent_of_worker_count(clip_root, monkeypatch, codec):
    monkeypatch.setattr(degradation, '_LONGEST_RUN', 4)
    num_threads = torch.get_num_threads()
    for num_workers in (0, 2):
        target = clip_root / f'{num_workers}.lmdb'
        prepare_store(clip_root / 'GT', target, processing=processing(codec), num_workers=num_workers)
    assert torch.get_num_threads() == num_threads
    assert read_records(clip_root / '0.lmdb') == read_records(clip_root / '2.lmdb')
    assert read_meta(clip_root / '0.lmdb') == read_meta(clip_root / '2.lmdb')


def test_degraded_frames_vary_with_seed_and_copy_index(clip_root):
    made = {}
    for seed, copy in ((0, 0), (0, 1), (1, 0)):
        target = clip_root / f'{seed}_{copy}'
        prepare_store(clip_root / 'GT', target, processing=processing(seed=seed, copy=copy))
        made[seed, copy] = read_clip(target, '000')
    clips = [*made.values(), read_clip(clip_root / 'X4', '000')]
    for index, first in enumerate(clips):
        for second in clips[:index]:
            assert np.abs(first.astype(int) - second).mean() > 0.5


def test_frames_are_cropped_to_multiple_of_scale(tmp_path):
    make_clip(tmp_path / 'GT' / 'a', 2, (66, 83))
    prepare_store(tmp_path / 'GT', tmp_path / 'lq', processing=processing())
    expected = by_hand(read_clip(tmp_path / 'GT', 'a')[:, :64, :80], random.Random('0 0 a'), [range(2)])
    assert np.array_equal(read_clip(tmp_path / 'lq', 'a'), expected)


def test_dataset_records_degradation_settings(clip_root):
    prepare_store(clip_root / 'GT', clip_root / 'lq.lmdb', processing=processing('raw', seed=5, copy=2))
    recorded = json.loads((clip_root / 'lq.lmdb/.prepare.json').read_text())['degradation']
    assert (recorded['seed'], recorded['copy'], recorded['degradation']['scale']) == (5, 2, 4)
    assert recorded['degradation']['options']['preset'] == 'phone'
    assert recorded['degradation']['options']['first']['noise']['probability'] == 1.0


@pytest.mark.parametrize('change', ['a frame', 'the number of frames'])
def test_resume_regenerates_chunks_whose_source_frames_changed(clip_root, monkeypatch, change):
    monkeypatch.setattr(degradation, '_LONGEST_RUN', 3)
    bad = clip_root / 'GT/002/00000005.png'
    good = bad.read_bytes()
    bad.write_bytes(b'no image')
    with pytest.raises(DataError, match='00000005.png.*decoded'):
        prepare_store(clip_root / 'GT', clip_root / 'lq', processing=processing())
    bad.write_bytes(good)
    if change == 'a frame':
        cv2.imwrite(str(clip_root / 'GT/001/00000001.png'), 255 - cv2.imread(str(clip_root / 'GT/001/00000001.png')))
    else:
        (clip_root / 'GT/001/00000006.png').unlink()
    for target in ('lq', 'other'):
        prepare_store(clip_root / 'GT', clip_root / target, processing=processing())
    for name in ('000', '001', '002'):
        assert np.array_equal(read_clip(clip_root / 'lq', name), read_clip(clip_root / 'other', name))


def test_resume_skips_already_written_frames(clip_root, monkeypatch):
    put = store_writer.StoreWriter.put

    def fail_at_the_third(writer, frame):
        if frame.key == '000/00000002':
            raise OSError('No space left on device')
        put(writer, frame)

    with monkeypatch.context() as patch:
        patch.setattr(store_writer.StoreWriter, 'put', fail_at_the_third)
        with pytest.raises(OSError, match='No space'):
            prepare_store(clip_root / 'GT', clip_root / 'lq', processing=processing())
    written = []
    monkeypatch.setattr(
        store_writer.StoreWriter, 'put', lambda writer, frame: written.append(frame.key) or put(writer, frame)
    )
    prepare_store(clip_root / 'GT', clip_root / 'lq', processing=processing())
    assert len(written) == 21 - 2
    assert '000/00000001' not in written
    prepare_store(clip_root / 'GT', clip_root / 'other', processing=processing())
    assert np.array_equal(read_clip(clip_root / 'lq', '000'), read_clip(clip_root / 'other', '000'))


def test_realistic_degradation_rejects_video_sources(tmp_path):
    write_video(tmp_path / 'v.avi', [np.zeros((32, 32, 3), np.uint8)] * 3)
    with pytest.raises(InvalidValueError, match='whole clips'):
        prepare_store(tmp_path / 'v.avi', tmp_path / 'lq', processing=processing())


@pytest.mark.slow
def test_output_is_bit_exact_after_kill_and_resume(tmp_path, monkeypatch):
    monkeypatch.setattr(store_writer, '_COMMIT_BYTES', 2**15)
    monkeypatch.setattr(degradation, '_LONGEST_RUN', 8)
    for clip in range(4):
        make_clip(tmp_path / 'GT' / f'{clip:03d}', 20, (128, 160), seed=clip)
    assert kill_often(tmp_path, 'lq.lmdb', 5, processing=processing('raw')) >= 2  # killed midway through the build
