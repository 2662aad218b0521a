"""The tables and the inputs of the study that repeats the paper's ablations."""

import numpy as np
import pytest
import yaml

from tests.benchmarks.scripts import import_script
from tests.helpers import REPOSITORY


@pytest.fixture(scope='module')
def tables():
    return import_script('replication_tables')


def row(method, seed=0, clip='a', **scores):
    others = dict.fromkeys(('lpips', 'dists', 'psnr', 'tof', 'grid', 'mosaic', 'chroma_noise', 'color_drift'), 1)
    return {'method': method, 'seed': str(seed), 'clip': clip, **others, **scores}


def cells(table):
    return [[cell.strip().replace('\\', '') for cell in line.split('|')[1:-1]] for line in table.splitlines()[2:]]


def sweep(study):
    return yaml.safe_load((REPOSITORY / f'options/sweep/replication_{study}.yml').read_bytes())


def test_ablation_table_compares_the_means_over_clips_with_the_paper(tables):
    rows = [row('Pretrained', lpips=0.1, psnr=30), row('Pretrained', clip='b', lpips=0.3, psnr=20)]
    rows += [row('Full method', clip=clip, lpips=0.15, psnr=24.5, tof=0.999, dists=1.1, grid=2) for clip in 'ab']
    expected = ['Full method', '-25', '-33', '-0.50', '-0.73', '+0', '+4', '+10', '2.00', '1.0']
    assert cells(tables.study_table('tables', rows)) == [expected]


def test_ablation_table_accepts_other_seeds_and_cases(tables):
    rows = [row('Pretrained', 1), row('Mine', 1, lpips=0.9), row('Mine', 2, lpips=0.7)]
    assert cells(tables.study_table('tables', rows))[0][:3] == ['Mine', '-20', '']


def test_ablation_table_leaves_an_undefined_score_empty(tables):
    rows = [row('Pretrained'), row('Full method', tof='nan', grid='nan')]
    assert cells(tables.study_table('tables', rows))[0][5:9] == ['', '+4', '+0', '']


def test_reading_table_pairs_the_runs_by_seed(tables):
    rows = [row('per_sequence', seed, lpips=lpips) for seed, lpips in enumerate((0.1, 0.2, 0.4))]
    rows += [row('per_sequence, no new fake', seed, lpips=x) for seed, x in ((2, 0.52), (1, 0.24), (0, 0.11))]
    paper, ours = cells(tables.study_table('readings', [*rows, row('joint')]))
    assert paper == ['The paper', '+19', '+0.44', '+4']
    assert ours[1] == '+20 ± 25'  # of 10%, 20% and 30%: 4.303 * 10 / sqrt(3)


def test_full_run_table_uses_the_squared_tof_and_the_ground_truths_color_noise(tables):
    start = row('start', lpips=0.2, psnr=25, flow_mse=2, chroma_noise_gt=0.5)
    tuned = row('tuned', lpips=0.15, psnr=24.5, tof=9, flow_mse=2.2, dists=0.9, grid=3, chroma_noise_gt=0.5)
    rows = [{**each, 'set': name} for name in ('REDS', 'Vid4') for each in (start, tuned)]
    paper_vid4, ours, paper_reds, _ = cells(tables.full_run_table([rows]))
    assert ours == ['', 'tuned', '-25', '-0.50', '+10', '-10', 'from 1.00 to 3.00', '2.00']
    assert paper_vid4[:5] == ['Vid4', 'The paper', '-33', '-0.73', '+4']
    assert paper_reds[:5] == ['REDS', 'The paper', '-36', '-1.07', '-17']


def test_full_run_table_does_not_average_opposite_errors_in_color_noise(tables):
    rows = [
        row(method, clip=clip, set=name, flow_mse=1, chroma_noise=2, chroma_noise_gt=truth)
        for name in ('REDS', 'Vid4')
        for method in ('start', 'tuned')
        for clip, truth in (('a', 1), ('b', 3))
    ]
    assert cells(tables.full_run_table([rows]))[1][-1] == '0.67 to 2.00'


def test_reading_table_leaves_an_undefined_score_empty(tables):
    rows = [row('joint'), row('joint, no new fake', lpips=1.1, tof='nan')]
    assert cells(tables.study_table('readings', rows))[1] == ['joint', '+10', '+0.00', '']


def test_every_row_of_the_paper_is_a_case_of_the_sweep(tables):
    assert list(sweep('tables')['cases']) == list(tables.PAPER)


def test_unknown_case_is_rejected_with_the_quoted_names_of_the_study(monkeypatch):
    monkeypatch.chdir(REPOSITORY)
    check_cases = import_script('replication').check_cases
    check_cases('readings', ['joint', 'joint, no new fake'])
    with pytest.raises(ValueError, match="unknown case 'no new fake'.*'joint', 'joint, no new fake'"):
        check_cases('readings', ['joint', 'no new fake'])


def test_all_studies_share_one_schedule_and_train_their_own_t():
    sweeps = [sweep(each) for each in ('settings', 'tables', 'readings', 'additions')]
    first = sweeps[0]
    assert all((each['base'], each['options']) == (first['base'], first['options']) for each in sweeps)
    assert 'pretrain_network_t' not in str(sweeps) + (REPOSITORY / first['base']).read_text(encoding='utf-8')


def test_settings_are_chosen_on_the_validation_clips():
    for measure in (sweep(each)['measure'] for each in ('settings', 'additions')):
        assert 'options' not in measure
        assert 'DAVIS' in yaml.safe_load((REPOSITORY / measure['test']).read_bytes())['datasets']['test']['cache']


def test_color_scores_separate_noise_from_a_cast():
    gray = np.full((16, 16, 3), 100, np.uint8)
    tinted, specked = gray + np.uint8([4, 0, 0]), gray.copy()
    specked[::2, :, 2], specked[1::2, :, 2] = 110, 90
    color_scores = import_script('artifacts').color_scores
    expected = {'chroma_noise': 0, 'color_drift': 2, 'chroma_noise_gt': 0}
    assert color_scores([tinted, gray], [gray, gray]) == pytest.approx(expected, abs=1e-4)
    found = color_scores([specked], [gray])
    assert (found['color_drift'], found['chroma_noise'] > 3) == (0, True)


def test_logged_losses_of_a_resumed_run_replace_the_earlier_ones(tmp_path):
    line = (
        'INFO: [train..][epoch:  0, iter: {:7,d}, lr:(1.000e-05,)] [eta: 1:00, time (data): 0.1 (0.0)] l_t_real: {} \n'
    )
    (tmp_path / 'train_a_1.log').write_text(line.format(900, '7.0e-01') + line.format(1000, '6.0e-01'))
    (tmp_path / 'train_a_2.log').write_text(line.format(1000, '5.0e-01'))
    found = import_script('training').logged_losses(tmp_path)
    assert found == [{'iteration': 900, 'l_t_real': '7.0e-01'}, {'iteration': 1000, 'l_t_real': '5.0e-01'}]
