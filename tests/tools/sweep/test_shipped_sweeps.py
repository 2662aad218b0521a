"""Tests that the sweeps in options/sweep match the paper's tables and have valid options."""

import json

import pytest

from dlvr_plugin.core.user_modules import load_user_classes
from dlvr_plugin.runs.checks.loss_options import find_doubtful_conflicts
from dlvr_plugin.runs.checks.option_values import find_problems
from dlvr_plugin.tools.sweep.cases import make_plan
from dlvr_plugin.tools.sweep.recorded_runs import join_recorded
from dlvr_plugin.tools.sweep.sweep_file import read_sweep_file
from dlvr_plugin.tools.sweep.sweep_folder import write_sweep
from tests.helpers import REPOSITORY
from tests.own_classes import forgetting_classes

FILES = sorted((REPOSITORY / 'options/sweep').glob('*.yml'))
ROWS = {  # rows of the paper's tables; the small sweeps use LPIPS instead of VGG
    'table4': [
        'Pretrained',
        'Pretrained w/ VGG',
        'Our T w/ Adv+VGG',
        'Ours w/o L_C',
        'Ours w/o L_R',
        'Ours w/o new fake',
        'Ours w/o init T',
        'Ours',
    ],
    'table6': ['First', 'Second', 'Third', 'Last', 'All'],
    'table7': ['L_C + L_R', '10 L_C + L_R', '100 L_C + L_R', 'L_C + 10 L_R', 'L_C + 100 L_R'],
    'figure6': ['Ours', 'Adv+VGG'],
}
PAPER_SWEEPS = [path for path in FILES if path.stem.split('_')[0] in ROWS]


@pytest.fixture
def plan_of(monkeypatch, tmp_path):
    monkeypatch.chdir(REPOSITORY)  # base paths are relative to the repository root
    return lambda path: make_plan(read_sweep_file(path), tmp_path)


@pytest.mark.parametrize('path', PAPER_SWEEPS, ids=lambda path: path.stem)
def test_case_names_match_paper_tables(plan_of, path):
    rows = ROWS[path.stem.split('_')[0]]
    if path.stem not in ROWS:
        rows = [name.replace('VGG', 'LPIPS') for name in rows]
    assert [case.name for case in plan_of(path).sweep.cases] == rows


@pytest.mark.slow
@pytest.mark.parametrize('path', FILES, ids=lambda path: path.stem)
def test_all_runs_have_valid_options(plan_of, path):
    runs = plan_of(path).runs.values()
    found = [each for run in runs for each in ((run.training, True), (run.test, False)) if each[0] is not None]
    with forgetting_classes(REPOSITORY / 'options'), forgetting_classes(REPOSITORY / 'scripts'):
        loaded = None
        for options, is_train in found:
            if (imports := options.document.value.get('imports', ())) != loaded:
                load_user_classes(loaded := imports)
            assert find_problems(options.document.value, is_train=is_train)[1] == []


@pytest.mark.parametrize(
    ('file', 'case', 'key', 'value'),
    [
        ('table4', 'Ours w/o L_C', ('discriminative_opt', 'content_weight'), 0.0),
        ('table4', 'Ours w/o new fake', ('discriminative_opt', 'fake'), 'generated'),
        ('table6', 'Third', ('discriminative_opt', 'layers'), [3]),
        ('table7', 'L_C + 100 L_R', ('discriminative_opt', 'relation_weight'), 100.0),
        ('last_layer_EDSR_small', 'Last@10', ('pixel_opt', 'loss_weight'), 10.0),
    ],
)
def test_bundled_sweep_cases_set_expected_training_options(plan_of, file, case, key, value):
    plan = plan_of(REPOSITORY / f'options/sweep/{file}.yml')
    found = next(each for each in plan.sweep.cases if each.name == case).runs[0].options['train']
    for part in key:
        found = found[part]
    assert found == value


@pytest.mark.parametrize('file', ['figure6', 'figure6_small'])
def test_figure6_sweeps_save_at_least_five_checkpoints(plan_of, file):
    """Every checkpoint must be kept for evaluation, and there must be enough of them to plot a curve."""
    for case in plan_of(REPOSITORY / f'options/sweep/{file}.yml').sweep.cases:
        options = case.runs[0].options
        assert options['logger'].get('keep_last') is None
        assert options['train']['total_iter'] / options['logger']['save_checkpoint_freq'] >= 5


@pytest.mark.parametrize('path', FILES, ids=lambda path: path.stem)
def test_no_run_has_an_ineffective_option(plan_of, path):
    runs = [run for _, run in plan_of(path).sweep.runs() if run.trains and run.seed == 0]
    assert [problem for run in runs for problem in find_doubtful_conflicts(run.options)] == []
    for train in (run.options['train'] for run in runs):
        steps = train['total_iter'] - train.get('init_t_iters', 0)
        assert steps <= 1 or train.get('ema_decay', 0) ** steps < 0.05  # no warm-up of the average


def start(sweep):
    """Record a sweep, and give each of its runs a checkpoint."""
    sweep.folder.mkdir(parents=True)
    write_sweep(sweep)
    for run in (run for _, run in sweep.runs() if run.trains):
        (states := sweep.experiment_folder(run) / 'training_states').mkdir(parents=True, exist_ok=True)
        (states / '100.state').touch()


def settings_of_t(options):
    section = options['train'].get('discriminative_opt') or options['train'].get('adversarial_opt') or {}
    return section.get('bn_statistics', 'joint'), options['network_t']['color_init_scale']


def with_t(sweep):
    return [run.options for _, run in sweep.runs() if run.trains and run.options.get('network_t')]


@pytest.mark.parametrize('name', ['table4', 'table4_small', 'table6', 'table7', 'figure6', 'replication_tables'])
def test_sweeps_of_the_paper_use_separate_statistics_and_a_nearly_gray_t(plan_of, name):
    runs = with_t(plan_of(REPOSITORY / f'options/sweep/{name}.yml').sweep)
    assert set(map(settings_of_t, runs)) == {('per_sequence', 0.2)}


def test_sweep_that_leaves_the_initialization_open_keeps_the_default_that_it_has_started_with(plan_of, tmp_path):
    path = REPOSITORY / 'options/sweep/demo.yml'
    earlier = plan_of(path).sweep
    assert {settings_of_t(each)[1] for each in with_t(earlier)} == {0.2}
    for options in with_t(earlier):
        del options['network_t']['color_init_scale']
    start(earlier)
    content = json.loads((file := earlier.folder / 'sweep.json').read_text())
    del content['color_init_scale']  # as 0.11 wrote it
    file.write_text(json.dumps(content))
    for _ in range(2):
        write_sweep(resumed := join_recorded(plan_of(path).sweep))
        assert {settings_of_t(each)[1] for each in with_t(resumed)} == {1}


def method_sections(sweep):
    sections = (each['train'].get('discriminative_opt') for each in with_t(sweep))
    return [section for section in sections if section is not None]


@pytest.mark.parametrize('name', ['table4', 'table6', 'table7', 'figure6'])
def test_full_size_sweep_has_no_shift(plan_of, name):
    """The shift changes the scores more than most ablations do, and the baselines do not have it."""
    path = REPOSITORY / f'options/sweep/{name}.yml'
    earlier = plan_of(path).sweep
    assert {each['random_shift'] for each in method_sections(earlier)} == {0}


def test_started_sweep_rejects_another_initialization_of_t(plan_of):
    path = REPOSITORY / 'options/sweep/table6.yml'
    earlier = plan_of(path).sweep
    for options in with_t(earlier):
        options['network_t']['color_init_scale'] = 0.5
    start(earlier)
    with pytest.raises(ValueError, match=r'color_init_scale: 0.5 -> 0.2'):
        join_recorded(plan_of(path).sweep)
