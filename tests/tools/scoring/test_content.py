"""Tests that results are identified by their content, and that changes during an evaluation are detected."""

import io
import json
import os
import re

import cv2
import numpy as np
import pytest
from PIL import Image

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.regular_files import hash_file
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.data.preparation.build import prepare_store
from dlvr_plugin.data.preparation.items import Processing
from dlvr_plugin.runs.evaluation.json_text import format_json
from dlvr_plugin.tools.report.report_page import write_report
from dlvr_plugin.tools.scoring.evaluation_run import EvaluationRun
from tests.conftest import make_clip
from tests.runs.evaluation.inputs import blur_clips


@pytest.fixture
def folders(tmp_path):
    """Create the ground truth and two results, one heavily blurred and one lightly blurred."""
    make_clip(tmp_path / 'gt' / 'a', 7, (48, 64))
    blur_clips(tmp_path / 'gt', tmp_path / 'bad', 3)
    blur_clips(tmp_path / 'gt', tmp_path / 'fine', 0.6)
    return tmp_path


def run_of(folders, results, gt='gt', journal=None):
    return EvaluationRun(
        ClipReader(folders / gt),
        {'ours': ClipReader(folders / results)},
        metrics=('psnr',),
        num_workers=0,
        journal=folders / journal if journal else None,
    )


def psnr_of(folders, results, gt='gt', journal='journal.jsonl'):
    return run_of(folders, results, gt, journal).run()['methods']['ours']['mean']['psnr']


@pytest.mark.parametrize('codec', ['png', 'raw'])
@pytest.mark.parametrize('side', ['results', 'ground truth'])
@pytest.mark.posix('replacement of open files')
def test_replacing_lmdb_invalidates_metric_cache(folders, codec, side):
    store, processing = folders / 'r.lmdb', Processing(codec=codec)
    names = {'results': 'r.lmdb'} if side == 'results' else {'results': 'fine', 'gt': 'r.lmdb'}
    first, second = ('bad', 'fine') if side == 'results' else ('bad', 'gt')
    prepare_store(folders / first, store, processing=processing)
    held = ClipReader(store)  # simulates a caller that keeps the dataset open
    next(held.read_frames('a'))
    before = psnr_of(folders, **names)
    prepare_store(folders / second, store, processing=processing, force=True)
    truth = psnr_of(folders, **names, journal=None)
    assert psnr_of(folders, **names) == truth
    assert truth > before + 3


def test_cache_detects_modified_frame_with_same_size_and_mtime(folders):
    bad, fine = (folders / name / 'a' / '00000003.png' for name in ('bad', 'fine'))
    before = psnr_of(folders, 'bad')
    state, content = bad.stat(), fine.read_bytes()
    padded = max(len(content), state.st_size)
    bad.write_bytes(bad.read_bytes().ljust(padded, b'\0'))  # PNG decoders ignore trailing bytes
    os.utime(bad, ns=(state.st_atime_ns, state.st_mtime_ns))
    assert psnr_of(folders, 'bad') == before
    bad.write_bytes(content.ljust(padded, b'\0'))
    os.utime(bad, ns=(state.st_atime_ns, state.st_mtime_ns))
    assert psnr_of(folders, 'bad') == psnr_of(folders, 'bad', journal=None) > before


def test_cache_skips_frames_modified_during_evaluation(folders):
    store = folders / 'bad'
    run = run_of(folders, 'bad', journal='journal.jsonl')
    measure = run._measure

    def measure_later(keys):
        (store / 'a' / '00000003.png').write_bytes((folders / 'fine' / 'a' / '00000003.png').read_bytes())
        measure(keys)

    run._measure = measure_later
    with pytest.raises(DataError, match=r'00000003.png .*changed'):
        run.run()
    assert psnr_of(folders, 'bad') == psnr_of(folders, 'bad', journal=None)


def test_corrupt_lines_in_metric_cache_are_skipped(folders):
    expected, journal = psnr_of(folders, 'bad'), folders / 'journal.jsonl'
    whole = journal.read_bytes()
    journal.write_bytes(b'\xff\xfe\0garbage\n[1, 2]\n7\n' + whole[: len(whole) // 2])
    assert psnr_of(folders, 'bad') == expected
    assert psnr_of(folders, 'bad') == expected


def test_report_warns_if_an_lmdb_cannot_be_verified(folders, host_log):
    prepare_store(folders / 'bad', folders / 'r.lmdb', processing=Processing(codec='png'))
    found = run_of(folders, 'r.lmdb').run()
    # Version 0.1.0 hashed only the frame list, not the records.
    found['methods']['ours']['clips']['a']['sha256'] = {'meta_info.txt': hash_file(folders / 'r.lmdb/meta_info.txt')}
    (folders / 'metrics.json').write_text(format_json(found))
    write_report(folders, folders / 'report')
    warnings = [message for message in host_log if 'cannot verify' in message]
    assert len(warnings) == 1
    assert re.search(r'ours: .*r.lmdb.*dlvr evaluate', warnings[0])


def test_report_rejects_frames_modified_after_evaluation(folders):
    prepare_store(folders / 'bad', folders / 'r.lmdb', processing=Processing(codec='png'))
    (folders / 'metrics.json').write_text(format_json(run_of(folders, 'r.lmdb').run()))
    prepare_store(folders / 'fine', folders / 'r.lmdb', processing=Processing(codec='png'), force=True)
    with pytest.raises(DataError, match='ours: 00000000 .*clip a .*r.lmdb.*changed'):
        write_report(folders, folders / 'report')


def test_exif_rotation_is_consistent_between_evaluation_and_data_prep(folders):
    exif = Image.Exif()
    exif[0x0112] = 6  # orientation: rotate 90 degrees clockwise
    (folders / 'turned' / 'a').mkdir(parents=True)
    for path in sorted((folders / 'fine' / 'a').iterdir()):
        rotated, content = np.rot90(cv2.imread(str(path))), io.BytesIO()  # counterclockwise
        Image.fromarray(rotated[..., ::-1]).save(content, 'JPEG', quality=95, exif=exif)
        (folders / 'turned' / 'a' / f'{path.stem}.jpg').write_bytes(content.getvalue())
    prepare_store(folders / 'turned', folders / 'turned.lmdb', processing=Processing(codec='png'))
    assert psnr_of(folders, 'turned') == pytest.approx(psnr_of(folders, 'turned.lmdb'))
    assert psnr_of(folders, 'turned') > 25


def test_stored_infinities_keep_their_sign():
    assert json.loads(format_json({'scores': [np.inf, -np.inf, np.nan]})) == {'scores': [np.inf, -np.inf, None]}
