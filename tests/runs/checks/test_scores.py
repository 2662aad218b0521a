"""With both entry points, a score describes the set whose name it has, and an unchanged generator is scored once."""

import json
import re

import cv2
import pytest
from tensorboard.backend.event_processing.event_accumulator import EventAccumulator

from dlvr_plugin.runs.evaluation import validation
from tests.helpers import OPTION_FILES, read_options, tiny_options, video_test_set
from tests.runs.checks.workspace import VIMEO_TEST, included_file

pytestmark = pytest.mark.extended


def scores_in(log, metric='psnr'):
    return [float(value) for line in log for value in re.findall(rf'# {metric}: ([\d.]+)', line)]


def test_vimeo_sequences_are_all_scored_in_any_order(entry_point, real_data, host_log, tmp_path):
    for file, val in (('list', {'val.skip_frames': 0}), ('shuffled', {'val.skip_frames': 2, 'val.steady': True})):
        data = {**VIMEO_TEST, 'meta_info_file': f'datasets/vimeo/{file}.txt'}
        assert entry_point(included_file('test', real_data, {'datasets.test': data, **val})) == 0
    first, second = scores_in(host_log)
    assert (first, scores_in(host_log, 'tof')) == (second, [])
    assert len(list(tmp_path.glob('results/run/visualization/Vimeo90K/vimeo90k/*.png'))) == 6


@pytest.mark.parametrize('kind', ['test', 'stock test'])
def test_sets_with_one_name_keep_their_frames(entry_point, real_data, tmp_path, problems, kind):
    opt = included_file(kind, real_data)
    opt['datasets']['test_2'] = {**opt['datasets']['test'], 'name': 'reds4'}
    assert entry_point(opt) == 0
    folders = sorted((tmp_path / 'results/run/visualization').iterdir())
    assert {each.name: len(list(each.rglob('*.png'))) for each in folders} == {'REDS4': 7, 'reds4_test_2': 7}
    assert problems == []


def test_sets_with_one_name_keep_their_best_scores(entry_point, clip_root, host_log):
    opt, data = tiny_options(clip_root, total_iter=1), video_test_set(clip_root, num_frame=3)
    (clip_root / 'one.txt').write_text('001 7 (64,80,3)\n')
    opt['datasets'].update(val=data, val_2={**data, 'meta_info_file': str(clip_root / 'one.txt')})
    opt['val'] = {'val_freq': 5, 'save_img': False, 'keep_best': 'Vid4_val_2/psnr', 'metrics': {'psnr': PSNR}}
    assert entry_point(opt) == 0
    best = [float(value) for line in host_log for value in re.findall(r'Best: ([\d.]+)', line)]
    assert best == scores_in(host_log) != best[::-1]
    assert json.loads((clip_root / 'experiments/tiny/models/net_g_best.json').read_text())['set'] == 'Vid4_val_2'


def test_dvd_clips_are_not_named_reds4():
    sets = [data for file in OPTION_FILES for data in read_options(file).get('datasets', {}).values()]
    assert {data['name'] for data in sets if '/DVD/test' in str(data.get('dataroot_gt'))} == {'DVD'}


PSNR = {'type': 'calculate_psnr_fast', 'crop_border': 0}


@pytest.fixture
def waiting(clip_root):
    """Options that validate three times while only T is trained, and then once more."""
    opt = tiny_options(clip_root, init_t_iters=3, total_iter=4)
    opt['datasets']['val'] = {**video_test_set(clip_root, num_frame=3), 'meta_info_file': str(clip_root / 'one.txt')}
    (clip_root / 'one.txt').write_text('001 7 (64,80,3)\n')
    opt['val'] = {'val_freq': 1, 'save_img': True, 'keep_best': 'psnr', 'picture_clips': 'all'}
    opt['val']['metrics'], opt['logger']['use_tb_logger'] = {'psnr': PSNR}, True
    return opt


@pytest.fixture
def measured(monkeypatch):
    """The iterations at which the set has been restored. The attribute ``after`` is called after each of them."""

    class Iterations(list):
        def after(self):
            pass

    iterations, measure = Iterations(), validation._Run.measure

    def record(run):
        result = measure(run)
        iterations.append(run.current_iter)
        return result

    def log(*args, original=validation.log_results):
        original(*args)
        iterations.after()

    monkeypatch.setattr(validation._Run, 'measure', record)
    monkeypatch.setattr(validation, 'log_results', log)
    return iterations


def test_unchanged_generator_is_restored_once(entry_point, waiting, measured, tmp_path, host_log):
    assert entry_point(waiting) == 0
    assert measured == [1, 4]
    scores = scores_in(host_log)
    assert scores[0] == scores[1] == scores[2] != scores[3]
    frames = [
        sorted(tmp_path.glob(f'experiments/tiny/visualization/{each}/Vid4/001/*_{each}.png')) for each in (1, 3, 4)
    ]
    first, third, last = ([file.read_bytes() for file in each] for each in frames)
    assert (len(first), first) == (7, third) != (7, last)
    events = EventAccumulator(str(tmp_path / 'tb_logger/tiny'), {'images': 0, 'scalars': 0}).Reload()
    for found in (events.Scalars('metrics/Vid4/psnr'), events.Images('images/Vid4/001')):
        assert {each.step for each in found} == {1, 2, 3, 4}
    assert json.loads((tmp_path / 'experiments/tiny/models/net_g_best.json').read_text())['value'] == pytest.approx(
        max(scores), abs=1e-4
    )


@pytest.mark.parametrize('pattern', ['GT/001/*3.png', 'experiments/tiny/visualization/1/*/*/*3_*.png'])
def test_changed_source_or_saved_frame_is_not_reused(entry_point, waiting, measured, tmp_path, pattern):
    def edit_once():
        for file in tmp_path.glob(pattern) if measured == [1] else ():
            cv2.imwrite(str(file), 255 - cv2.imread(str(file)))

    measured.after = edit_once
    assert entry_point(waiting) == 0
    assert measured == [1, 2, 4]
