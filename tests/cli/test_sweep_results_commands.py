"""Command-line tests for ``dlvr sweep table``, ``dlvr sweep curves`` and ``dlvr sweep report``."""

import json
import re
from dataclasses import replace

import pytest

from dlvr_plugin.cli.main import main
from dlvr_plugin.tools.scoring.evaluation_file import read_evaluation
from dlvr_plugin.tools.sweep.sweep_folder import write_sweep
from tests.tools.report.conftest import METHODS, evaluation_folder  # noqa: F401
from tests.tools.sweep.inputs import write_scalars
from tests.tools.sweep.made_sweeps import add_measured, make_sweep


@pytest.fixture
def sweep(tmp_path, monkeypatch):
    """Create a fully evaluated sweep with two cases, two seeds and numbered checkpoints."""
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path))
    monkeypatch.chdir(tmp_path)
    sweep = make_sweep(tmp_path, ['x', 'y'], all_checkpoints=True)
    for number, case in enumerate(('x', 'y')):
        for seed in (0, 1):
            values = {'psnr': [25 + number, 26 + seed, 27], 'lpips': [0.2, 0.3, 0.4 - number / 10]}
            add_measured(sweep, case, seed, values)
            for iteration in (10, 20):
                add_measured(sweep, case, seed, {'psnr': [20 + iteration], 'lpips': [0.2]}, iteration=iteration)
            losses = {step: 1 / step + seed for step in range(1, 20)}
            write_scalars(sweep, case, seed, {'losses/l_g_pix': losses, 'losses/l_t_real': losses})
    return sweep


def files_of(folder):
    return sorted(path.name for path in folder.glob('[!.]*'))


def test_sweep_can_be_specified_by_folder_file_or_name(sweep, tmp_path, capsys):
    (tmp_path / 'my.yml').write_text('name: made\n')
    printed = []
    for named in (str(sweep.folder), str(sweep.folder / 'sweep.json'), 'my.yml', 'made'):
        assert main(['sweep', 'table', named]) == 0
        printed.append(capsys.readouterr().out)
    assert printed[0].startswith('Case  runs  PSNR↑    LPIPS↓\n')
    assert set(printed) == {printed[0]}


def test_sweep_table_writes_all_output_formats(sweep, tmp_path, capsys):
    assert main(['sweep', 'table', 'made', '--format', 'all', '--out', 'new/tables']) == 0
    assert files_of(tmp_path / 'new/tables') == ['table.csv', 'table.md', 'table.tex', 'table.txt']
    assert (tmp_path / 'new/tables/table.txt').read_text(encoding='utf-8') == capsys.readouterr().out
    assert main(['sweep', 'table', 'made', '--format', 'csv', '--metrics', 'lpips']) == 0
    lines = capsys.readouterr().out.splitlines()
    assert [line.split(',')[:5] for line in lines[1:]] == [['x', '', 'lpips', '2', '2'], ['y', '', 'lpips', '2', '2']]


@pytest.mark.parametrize(
    ('words', 'message'),
    [
        (['table', 'mad'], "'mad' does not exist.*Did you mean made?"),
        (['table', '../sweeps/made/..'], r"made/\.\.' does not exist"),
        (['table', 'nameless.yml'], 'nameless.yml is not a sweep file'),
        (['table', 'made', '--reference', 'X'], "--reference: .*'X'.*Did you mean x?"),
        (['table', 'made', '--metrics', 'ssim'], '--metrics: ssim'),
        (['table', 'made', '--format', 'all'], '--format all .*--out'),
        (['curves', 'made', '--keys', 'l_g_pxi'], '--keys: .*l_g_pxi'),
        (['curves', 'made', '--cases', 'z'], "--cases: .*'z'"),
        (['curves', 'made', '--y', 'tof'], '--y: tof .*psnr, lpips'),
        (['curves', 'made', '--x', 'psnr', '--y', 'psnr'], '--x and --y .*got psnr'),
        (['curves', 'made', '--smooth', '1'], '--smooth must be .*got 1'),
        (['curves', 'made', '--dpi', '0'], '--dpi must be .*got 0'),
        (['report', 'made', '--seed', '3'], 'seed 3.* 0, 1'),
    ],
)
def test_invalid_arguments_are_reported_without_writing_files(sweep, tmp_path, words, message, host_log):
    (tmp_path / 'nameless.yml').write_text('seeds: [0]\n')
    assert main(['sweep', *words]) == 1
    assert re.search(message, ' '.join(host_log))
    assert files_of(sweep.folder) == ['measured', 'sweep.json']


def test_curves_writes_loss_and_tradeoff_figures(sweep):
    assert main(['sweep', 'curves', 'made', '--dpi', '40']) == 0
    names = ['curves.pdf', 'curves.png', 'tradeoff_psnr_lpips.pdf', 'tradeoff_psnr_lpips.png']
    assert files_of(sweep.folder / 'figures') == names


def test_curves_skips_tradeoff_plot_if_metrics_are_missing(sweep, host_log):
    for case in ('x', 'y'):
        for seed in (0, 1):
            for iteration in (None, 10, 20):
                add_measured(sweep, case, seed, {'lpips': [0.2]}, iteration=iteration)
    assert main(['sweep', 'curves', 'made', '--dpi', '40']) == 0
    assert files_of(sweep.folder / 'figures') == ['curves.pdf', 'curves.png']
    assert '--x and --y' in ' '.join(host_log)


def test_curves_skips_tradeoff_plot_if_evaluation_settings_differ(tmp_path, monkeypatch, host_log):
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path))
    sweep = make_sweep(tmp_path, ['x'])
    for seed in (0, 1):
        add_measured(sweep, 'x', seed, {'psnr': [20], 'lpips': [0.2]} if seed else {'psnr': [20]})
        write_scalars(sweep, 'x', seed, {'losses/l_g_pix': {1: 0.5, 2: 0.4}})
    assert main(['sweep', 'curves', 'made', '--dpi', '40']) == 0
    assert files_of(sweep.folder / 'figures') == ['curves.pdf', 'curves.png']
    assert re.search('tradeoff.*made_case0_seed0 and made_case0_seed1', ' '.join(host_log))
    assert main(['sweep', 'curves', 'made', '--x', 'psnr']) == 1


@pytest.mark.parametrize('case', ['y', 'Second'])
def test_labels_are_shown_and_select_cases_like_names(sweep, case, capsys):
    write_sweep(replace(sweep, cases=(sweep.cases[0], replace(sweep.cases[1], label='Second'))))
    assert main(['sweep', 'table', 'made', '--reference', case]) == 0
    table = capsys.readouterr().out
    assert 'Difference from Second' in table
    assert not re.search(r'\by\b', table)
    assert main(['sweep', 'curves', 'made', '--cases', case, '--dpi', '40']) == 0


def test_sweep_report_accepts_names_of_labeled_cases(sweep, evaluation_folder):  # noqa: F811
    write_sweep(replace(sweep, cases=(sweep.cases[0], replace(sweep.cases[1], label="Paper's method"))))
    evaluation = read_evaluation(evaluation_folder)
    for method, case in zip(METHODS, sweep.cases, strict=False):
        methods = {case.name: evaluation['methods'][method]}
        for run in case.runs.values():
            sweep.metrics_file(run).write_text(json.dumps({**evaluation, 'methods': methods}))
    assert main(['sweep', 'report', 'made', '--pairs', 'y:x']) == 0
    assert 's method vs. x: ' in (sweep.folder / 'report/index.html').read_text(encoding='utf-8')


def test_sweep_report_includes_all_configurations(sweep, evaluation_folder, tmp_path):  # noqa: F811
    evaluation = read_evaluation(evaluation_folder)
    for number, case in enumerate(sweep.cases):
        methods = {case.name: evaluation['methods'][METHODS[number]]}
        path = sweep.metrics_file(case.runs[1])
        path.write_text(json.dumps({**evaluation, 'methods': methods}))
        sweep.metrics_file(case.runs[0]).unlink()
    assert main(['sweep', 'report', 'made', '--seed', '1', '--pairs', 'y:x']) == 0
    folder = sweep.folder / 'report'
    page = (folder / 'index.html').read_text(encoding='utf-8')
    assert '<title>Sweep made, seed 1</title>' in page
    assert re.search(r'\by (against|vs\.?|versus|compared \w+) x: ', page)
    assert files_of(folder / 'frames') == ['GT', 'x', 'y']
    # A second run replaces the report, but an unrelated folder is never overwritten.
    assert main(['sweep', 'report', 'made', '--seed', '1', '--embed']) == 0
    assert files_of(folder) == ['index.html']
    (tmp_path / 'mine').mkdir()
    (tmp_path / 'mine/notes.txt').write_text('mine')
    assert main(['sweep', 'report', 'made', '--seed', '1', '--out', 'mine']) == 1
    assert files_of(tmp_path / 'mine') == ['notes.txt']
