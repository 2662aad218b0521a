import csv
import io
import math

import pytest

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.runs.evaluation.json_text import format_json
from dlvr_plugin.tools.sweep.results import read_results
from dlvr_plugin.tools.sweep.tables import collect_table, format_sweep
from tests.tools.sweep.made_sweeps import PROTOCOL, add_measured, make_evaluation, make_sweep

# The cases differ by the same amount on every clip, so only the seeds affect the intervals of the differences.
# Student's critical values are 12.706 for two seeds and 4.303 for three clips.
TEXT = """\
Case        runs    PSNR↑    LPIPS↓
----------  ------  -------  -------
Pretrained  1       *27.00*  _0.300_
Ours        2       _26.50_  *0.200*
w/o | 50%   1 of 2  26.50    0.100
late        0 of 2  -        -

95% interval  PSNR↑           LPIPS↓
------------  --------------  --------------
Pretrained    20.43 to 33.57  0.300 to 0.300
Ours          19.93 to 33.07  0.073 to 0.327
w/o | 50%     19.93 to 33.07  0.100 to 0.100
late          -               -

Difference from Ours  PSNR↑                   LPIPS↓
--------------------  ----------------------  -------------------------
Pretrained            +0.50 (+0.50 to +0.50)  +0.100 (-0.027 to +0.227)
w/o | 50%             0.00 (0.00 to 0.00)     -0.110 (-0.110 to -0.110)
late                  -                       -

Means over seeds and 3 clips, with Student's 95% intervals. Differences are paired by seed and clip.
Single run: Pretrained, w/o | 50%. These intervals reflect variation across clips, not seeds.
Unfinished and not ranked: w/o | 50% (1 of 2), late (0 of 2).
Protocol: skip_frames 0, average clip.
*: best, _: second best.
"""


@pytest.fixture
def sweep(tmp_path):
    """Create a sweep with two complete cases (one with a shared run), one partial case and one without results."""
    cases = ['Pretrained', 'Ours', 'w/o | 50%', 'late']
    sweep = make_sweep(tmp_path, cases, shared=['Pretrained'], reference='Ours')
    add_measured(sweep, 'Pretrained', 0, {'psnr': [25, 26, 30], 'lpips': [0.3] * 3})
    add_measured(sweep, 'Ours', 0, {'psnr': [24.5, 25.5, 29.5], 'lpips': [0.21] * 3})
    add_measured(sweep, 'Ours', 1, {'psnr': [24.5, 25.5, 29.5], 'lpips': [0.19] * 3})
    add_measured(sweep, 'w/o | 50%', 0, {'psnr': [24.5, 25.5, 29.5], 'lpips': [0.1] * 3})
    return sweep


def table_of(sweep, **options):
    return collect_table(read_results(sweep), **{'reference': sweep.reference, **options})


def test_plain_text_table_matches_expected_output(sweep):
    assert format_sweep(table_of(sweep), 'text') == TEXT


def test_terminal_table_highlights_best_and_second_best_values(sweep):
    text = format_sweep(table_of(sweep), 'terminal')
    assert '\033[1m27.00\033[0m' in text
    assert '\033[4m26.50\033[0m' in text
    assert 'Bold: best, underlined: second best.' in text


def test_markdown_table_highlights_best_values_and_escapes_pipes(sweep):
    lines = format_sweep(table_of(sweep, metrics=['psnr']), 'markdown').splitlines()
    assert lines[:7] == [
        '| Case | runs | PSNR↑ |',
        '| --- | ---: | ---: |',
        '| Pretrained | 1 | **27.00** |',
        '| Ours | 2 | <u>26.50</u> |',
        '| w/o \\| 50% | 1 of 2 | 26.50 |',
        '| late | 0 of 2 | - |',
        '',
    ]
    assert '| Difference from Ours | PSNR↑ |' in lines
    assert '| Pretrained | +0.50 (+0.50 to +0.50) |' in lines
    assert lines[-1] == '- Protocol: skip_frames 0, average clip.'


def test_latex_table_highlights_best_values_and_escapes_special_characters(sweep):
    text = format_sweep(table_of(sweep, metrics=['lpips']), 'latex')
    assert text.startswith('% Means ')
    assert '\\begin{tabular}{lcc}\n\\hline\nCase & runs & LPIPS$\\downarrow$ \\\\\n\\hline\n' in text
    assert 'Ours & 2 & \\textbf{0.200} \\\\\n' in text
    assert '95\\% interval & LPIPS$\\downarrow$ \\\\\n' in text
    assert 'w/o $|$ 50\\% & $-$0.110 ($-$0.110 to $-$0.110) \\\\\n' in text
    assert text.count('\\begin{tabular}') == text.count('\\end{tabular}') == 3


def test_case_names_are_escaped_in_rows_and_headings(tmp_path):
    sweep = make_sweep(tmp_path, ['<b>a|b', 'c_d'], seeds=[0])
    for case in ('<b>a|b', 'c_d'):
        add_measured(sweep, case, 0, {'psnr': [25, 26]})
    text = format_sweep(table_of(sweep), 'markdown')
    assert '| &lt;b>a\\|b | 1 |' in text
    assert '| Difference from &lt;b>a\\|b | PSNR↑ |' in text
    assert 'Difference from c\\_d & PSNR$\\uparrow$' in format_sweep(table_of(sweep, reference='c_d'), 'latex')


def test_csv_has_one_row_per_case_clip_and_metric(sweep):
    rows = list(csv.DictReader(io.StringIO(format_sweep(table_of(sweep, per_clip=True), 'csv'))))
    assert len(rows) == 4 * (1 + 3) * 2
    found = {(row['case'], row['clip'], row['metric']): row for row in rows}
    ours = found['Ours', '', 'lpips']
    assert (float(ours['mean']), float(ours['low']), float(ours['high'])) == pytest.approx(
        (0.2, 0.073, 0.327), abs=1e-3
    )
    assert ours['difference'] == ''
    assert (ours['runs'], ours['runs_wanted'], ours['reference']) == ('2', '2', 'Ours')
    assert float(found['Pretrained', 'clip2', 'psnr']['difference']) == 0.5
    assert found['Pretrained', 'clip2', 'psnr']['low'] == ''
    assert found['late', '', 'psnr']['mean'] == ''


def test_per_clip_option_adds_table_for_each_clip(sweep):
    text = format_sweep(table_of(sweep, per_clip=True), 'text')
    assert text.startswith(
        'clip0       runs    PSNR↑    LPIPS↓\n'
        '----------  ------  -------  -------\n'
        'Pretrained  1       *25.00*  _0.300_\n'
        'Ours        2       _24.50_  *0.200*\n'
    )
    assert '\nmean of 3 clips  runs ' in text


def test_table_preserves_metric_order_and_rejects_unknown_metrics(sweep):
    assert format_sweep(table_of(sweep, metrics=['lpips', 'psnr']), 'text').splitlines()[0].split() == [
        'Case', 'runs', 'LPIPS↓', 'PSNR↑'
    ]  # fmt: skip
    with pytest.raises(InvalidValueError, match='--metrics: lpip .*psnr, lpips. Did you mean lpips'):
        table_of(sweep, metrics=['lpip'])


def test_table_notes_warn_about_single_seed_or_clip(tmp_path):
    sweep = make_sweep(tmp_path / 'a', ['x', 'y'], seeds=[0, 1, 2])
    for seed in range(3):
        for case in ('x', 'y'):
            add_measured(sweep, case, seed, {'psnr': [25 + seed]})
    text = format_sweep(table_of(sweep), 'text')
    assert 'Single clip' in text
    assert '\nx             23.52 to 28.48\n' in text

    sweep = make_sweep(tmp_path / 'b', ['x'], seeds=[0])
    add_measured(sweep, 'x', 0, {'psnr': [25]})
    text = format_sweep(table_of(sweep), 'text')
    assert '\nx             -\n' in text
    assert 'Single run' not in text
    assert 'Difference' not in text.split('Means over')[0]


def test_frame_averaging_weights_clips_by_length(tmp_path):
    sweep = make_sweep(tmp_path, ['x'], seeds=[0])
    path = add_measured(sweep, 'x', 0, {'psnr': [25]})
    clips = {'long': {'psnr': [20.0, 22.0, 24.0]}, 'short': {'psnr': [30.0]}}
    path.write_text(format_json(make_evaluation(clips, protocol=PROTOCOL | {'average': 'frame'})))
    assert table_of(sweep).summaries['x'].means['psnr'].value == 24
    path.write_text(format_json(make_evaluation(clips)))
    assert table_of(sweep).summaries['x'].means['psnr'].value == 26


def test_infinite_values_are_shown(tmp_path):
    sweep = make_sweep(tmp_path, ['x', 'y', 'z'], seeds=[0])
    for case, value in (('x', math.inf), ('y', 30), ('z', math.inf)):
        add_measured(sweep, case, 0, {'psnr': [value, 30, 30]})
    text = format_sweep(table_of(sweep), 'text')
    assert '\nx     1     *∞*\n' in text
    assert '\ny                  -∞\nz                  -\n' in text
    assert 'x & 1 & \\textbf{$\\infty$} \\\\' in format_sweep(table_of(sweep), 'latex')


def test_at_equal_flag_compares_results_at_matched_metric_value(tmp_path):
    sweep = make_sweep(tmp_path, ['Ours@1', 'Ours@3', 'Adv@1', 'Adv@0.3', 'late@1', 'late@2', 'other'])
    for case, psnr, lpips in (
        ('Ours@1', 27, 0.25),
        ('Ours@3', 28, 0.3),
        ('Adv@1', 25, 0.2),
        ('Adv@0.3', 27, 0.3),
        ('late@1', 30, 0.1),
        ('other', 20, 0.1),
    ):
        for seed in (0, 1):
            add_measured(sweep, case, seed, {'psnr': [psnr - 1, psnr + 1], 'lpips': [lpips, lpips]})
    content = table_of(sweep, at_equal='lpips')
    # At an LPIPS of 0.25, the interpolated PSNR of Adv is (25 + 27) / 2 = 26.
    text = format_sweep(content, 'text')
    assert (
        'Difference from Ours@1 at equal lpips  PSNR↑                   LPIPS↓\n'
        '-------------------------------------  ----------------------  ------\n'
        'Adv                                    -1.00 (-1.00 to -1.00)  -\n\n'
    ) in text
    assert 'At equal lpips' in text
    last = list(csv.DictReader(io.StringIO(format_sweep(content, 'csv'))))[-1]
    assert (last['case'], last['metric'], last['reference'], last['at_equal']) == ('Adv', 'psnr', 'Ours@1', 'lpips')
    assert float(last['difference']) == pytest.approx(-1)
    assert '| Adv | -1.00 (-1.00 to -1.00) | - |' in format_sweep(content, 'markdown')
    # With the roles swapped, the LPIPS of Adv@1 is below the range of the Ours series.
    assert 'Ours                                  -      -' in format_sweep(
        table_of(sweep, at_equal='lpips', reference='Adv@1'), 'text'
    )


def test_at_equal_flag_rejects_unknown_metric_or_missing_series(sweep):
    with pytest.raises(InvalidValueError, match='--at-equal: .*no series .*Ours'):
        table_of(sweep, at_equal='lpips')
    with pytest.raises(InvalidValueError, match='--at-equal: ssim .*psnr, lpips'):
        table_of(sweep, at_equal='ssim')
