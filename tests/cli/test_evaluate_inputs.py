"""Tests of the inputs that ``dlvr evaluate`` accepts, and of the commands that read them again."""

import re
from pathlib import Path

import cv2
import numpy as np
import pytest
from basicsr.metrics import calculate_psnr

from dlvr_plugin.cli.main import main
from dlvr_plugin.data.preparation.build import write_clip
from dlvr_plugin.data.video.reader import read_video
from dlvr_plugin.tools.scoring.compared_clips import open_all
from dlvr_plugin.tools.scoring.evaluation_file import read_evaluation
from tests.conftest import make_clip
from tests.data.video.field_videos import FILM, FLAGGED, LOSSLESS, NTSC, weave, write
from tests.data.video.processing import hdr, prepare
from tests.helpers import write_video


@pytest.fixture(autouse=True)
def _in_tmp_path(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def picture(size=(32, 40), seed=0):
    coarse = np.random.default_rng(seed).integers(0, 256, (8, 8, 3), dtype=np.uint8)
    return cv2.resize(coarse, size[::-1], interpolation=cv2.INTER_CUBIC)


def pan(size=(32, 40)):
    return [np.roll(picture(size), index, axis=1) for index in range(6)]


def restored(images):
    return [image // 4 * 4 for image in images]


def save(path, images, names=None):
    """Write a lossless video, or a folder of images."""
    path = Path(path)
    (path.parent if path.suffix else path).mkdir(parents=True, exist_ok=True)
    if path.suffix:
        write_video(path, images, codec='FFV1')
        return
    for name, image in zip(names or [f'{index:04d}' for index in range(len(images))], images, strict=True):
        cv2.imwrite(str(path / f'{name}.png'), image)


def evaluate(line):
    """Return the evaluation after checking that its frames can be read again, or None if the command fails."""
    if main(['evaluate', *line.split(), '--jobs', '1', '--out', 'out']):
        return None
    evaluation = read_evaluation('out')
    for source in open_all(evaluation):
        for clip, entry in evaluation['clips'].items():
            source.check(clip)
            assert [list(each.shape[:2]) for each in source.read_shown(clip)] == [entry['size']] * len(entry['frames'])
    return evaluation


def mean_psnr(results, truths):
    return pytest.approx(np.mean([calculate_psnr(*pair, 8) for pair in zip(results, truths, strict=True)]))


@pytest.mark.parametrize(
    ('gt', 'result'),
    [
        ('reference.mkv', 'upscaled.mkv'),
        ('truth', 'frames'),
        ('truth', 'upscaled.mkv'),
        ('reference.mkv', 'frames'),
    ],
)
def test_two_single_clips_are_a_pair_whatever_their_names(gt, result):
    save(gt, pan())
    save(result, restored(pan()))
    evaluation = evaluate(f'--gt {gt} --results ours={result}')
    assert list(evaluation['metrics']) == ['psnr', 'ssim', 'tof']
    assert evaluation['methods']['ours']['mean']['psnr'] == mean_psnr(restored(pan())[2:4], pan()[2:4])


@pytest.mark.parametrize('source', ['--evaluation out', '--gt truth --results ours=upscaled.mkv'])
def test_figures_pair_and_crop_like_the_evaluation(source):
    save('truth', pan((35, 41)))
    save('upscaled.mkv', [image[:32, :40] for image in pan((35, 41))])
    assert evaluate('--gt truth --results ours=upscaled.mkv --metrics psnr')
    assert main(f'figure profile {source} --clip truth --row 3 --dpi 30 --out profile.png'.split()) == 0


def test_single_clip_is_not_paired_with_another_clip_of_a_set(host_log):
    for path in ('gt/a', 'gt/b', 'b_x4.mkv', 'mine.mkv'):
        save(path, pan())
    assert not evaluate('--gt gt --results ours=b_x4.mkv --clips a')
    assert 'clip a is missing' in host_log[-1]
    assert evaluate('--gt gt --results ours=mine.mkv --clips a')


@pytest.mark.parametrize(
    ('gt_names', 'names', 'flags'),
    [
        ('baby bird', 'baby bird', ''),
        ('baby bird', 'babyx4 birdx4', ''),
        ('img_1_HR img_2_HR', 'img_1_LR_x4 img_2_LR_x4', ''),
        ('1 2', '0 1', '--match order'),
        ('gt9 gt10', 'out9 out10', '--match order'),
    ],
)
def test_flat_folders_of_photos_are_compared_image_by_image(host_log, gt_names, names, flags):
    photos = [picture((32, 40)), picture((44, 36), seed=1)]
    save('gt', photos, gt_names.split())
    save('ours', restored(photos), names.split())
    if flags:
        assert not evaluate('--gt gt --results ours=ours')
        assert flags in host_log[-1]
    evaluation = evaluate(f'--gt gt --results ours=ours {flags}')
    assert list(evaluation['metrics']) == ['psnr', 'ssim']
    assert evaluation['protocol']['skip_frames'] == 0
    assert evaluation['methods']['ours']['mean']['psnr'] == mean_psnr(restored(photos), photos)
    assert not evaluate(f'--gt gt --results ours=ours --metrics tof {flags}')
    assert re.search('tof .*single image', host_log[-1])


def test_numbered_photos_of_one_size_are_not_taken_for_a_video():
    save('gt', [picture(seed=seed) for seed in range(6)])
    assert len(evaluate('--gt gt --results ours=gt')['clips']) == 6
    assert len(evaluate('--gt gt --results ours=gt --metrics tof')['clips']) == 1


def test_missing_photo_is_an_error(host_log):
    save('gt', [picture()] * 3, ['a', 'b', 'c'])
    save('ours', [picture()] * 2, ['a_x4', 'c_x4'])
    assert not evaluate('--gt gt --results ours=ours --match order')
    assert 'clip b is missing' in host_log[-1]


@pytest.mark.parametrize(('size', 'multiple'), [((34, 42), 2), ((33, 42), 3), ((32, 40), 4)])
def test_frames_are_cropped_to_a_multiple_of_the_scale(capsys, size, multiple):
    truths = pan((35, 43))
    cropped = [image[: size[0], : size[1]] for image in truths]
    save('gt/a', truths)
    save('ours/a', restored(cropped))
    save('whole/a', restored(truths))
    whole = evaluate('--gt gt --results whole=whole')
    assert 'mod_crop' not in whole['protocol']
    evaluation = evaluate('--gt gt --results ours=ours whole=whole')  # must not reuse the cached values of whole
    assert evaluation['protocol']['mod_crop'] == multiple
    assert f'multiple of {multiple}' in capsys.readouterr().out
    for method in evaluation['methods'].values():
        assert method['mean']['psnr'] == mean_psnr(restored(cropped)[2:4], cropped[2:4])


@pytest.mark.parametrize('size', [(34, 40), (35, 42), (36, 44), (30, 40), (16, 20)])
def test_other_size_mismatches_are_rejected(host_log, size):
    save('gt/a', pan((35, 43)))
    save('ours/a', pan(size))
    assert not evaluate('--gt gt --results ours=ours')
    assert re.search(f'{size[0]}x{size[1]}.*35x43', host_log[-1])


@pytest.mark.parametrize(
    ('gt', 'lq', 'result'),
    [
        (None, 'small.mkv', 'small_x4.mkv'),
        (None, 'small.mkv', 'other.mkv'),
        ('truth', 'small.mkv', 'other.mkv'),
        ('truth', 'small', 'other'),
    ],
)
def test_bicubic_baseline_is_paired_and_cropped_like_the_results(gt, lq, result):
    names = [f'frame{index}' for index in range(1, 7)]
    save('truth', pan((35, 43)), names)
    save(lq, pan((8, 10)), names)
    save(result, pan(), names)
    save('out/bicubic/earlier', pan())
    evaluation = evaluate(
        f'{f"--gt {gt}" * bool(gt)} --input {lq} --results ours={result} --bicubic --metrics sharpness'
    )
    assert list(evaluation['methods']) == ['bicubic', 'ours']
    assert evaluation['input']['scale'] == 4


def test_bicubic_baseline_reports_an_unknown_clip(host_log):
    save('lq/a', pan((8, 10)))
    save('ours/a', pan())
    assert not evaluate('--input lq --results ours=ours --bicubic --clips z')
    assert 'Clip z is missing' in host_log[-1]


def test_hdr_compared_with_sdr_frames_requires_tone_mapping(tmp_path, host_log):
    write(tmp_path / 'hdr.mkv', FILM[:6], NTSC, *hdr('arib-std-b67'))
    assert prepare(tmp_path / 'hdr.mkv', '--tonemap', '--min-frames', '1') == 0
    assert not evaluate('--gt hdr.mkv --results ours=prepared')
    assert '--tonemap' in host_log[-1]
    evaluation = evaluate('--gt hdr.mkv --results ours=prepared --tonemap --metrics psnr')
    assert evaluation['methods']['ours']['mean']['psnr'] == np.inf
    assert 'tonemap' in evaluation['protocol']['GT_video']


def test_only_the_interlaced_video_is_deinterlaced(tmp_path, host_log):
    write(tmp_path / 'tape.mkv', weave(FILM[:16]), NTSC, *FLAGGED)
    write(tmp_path / 'film.avi', FILM[:16], '50', *LOSSLESS)
    line = '--gt film.avi --input tape.mkv --results ours=film.avi --metrics consistency'
    assert not evaluate(line)
    assert '--double-rate' in host_log[-1]
    assert [key for key in evaluate(f'{line} --double-rate')['protocol'] if 'video' in key] == ['Input_video']


def test_only_the_set_with_interlaced_video_is_deinterlaced(tmp_path):
    write(tmp_path / 'tape.mkv', weave(FILM[:16]), NTSC, *FLAGGED)
    write(tmp_path / 'film.avi', FILM[:16], '50', *LOSSLESS)
    line = 'evaluate --sets film.avi={set} tape.mkv={set} --results ours=. --metrics psnr --deinterlace --out o'
    assert main(line.split()) == 0
    assert ['GT_video' in read_evaluation(f'o/{name}')['protocol'] for name in ('film.avi', 'tape.mkv')] == [
        False,
        True,
    ]


@pytest.mark.parametrize(('frames', 'flags'), [(FILM[:16], ''), (FILM[[0] * 6], '--field-order progressive')])
def test_progressive_video_with_an_interlaced_flag_is_evaluated(tmp_path, frames, flags):
    write(tmp_path / 'film.mkv', frames, NTSC, *FLAGGED)
    assert evaluate(f'--results ours=film.mkv --metrics sharpness {flags}')


def test_hdr_is_compared_only_with_the_same_kind_of_hdr(tmp_path, host_log):
    for name, options in (('hlg', hdr('arib-std-b67')), ('pq', hdr('smpte2084')), ('sdr', LOSSLESS)):
        write(tmp_path / f'{name}.mkv', FILM[:6], NTSC, *options)
    write_clip(tmp_path / 'prepared/hlg', read_video(tmp_path / 'hlg.mkv'))  # the code values
    host_log.clear()
    evaluation = evaluate('--gt hlg.mkv --results video=hlg.mkv frames=prepared --metrics psnr')
    assert [each['mean']['psnr'] for each in evaluation['methods'].values()] == [np.inf] * 2
    assert any('--tonemap' in line for line in host_log)
    for gt, result in (('hlg', 'sdr'), ('sdr', 'hlg'), ('hlg', 'pq')):
        assert not evaluate(f'--gt {gt}.mkv --results ours={result}.mkv')
        assert 'not comparable' in host_log[-1]


def test_pairing_another_name_with_one_of_several_clips_warns(tmp_path, host_log):
    for folder in ('gt/a', 'gt/b', 'ours/other'):
        make_clip(tmp_path / folder, 5, (32, 32))
    assert evaluate('--gt gt --results ours=ours --clips a --metrics psnr')
    assert any('names differ' in line for line in host_log)
