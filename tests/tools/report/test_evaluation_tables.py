import math

from dlvr_plugin.tools.report.evaluation_tables import format_evaluation
from dlvr_plugin.tools.report.table_formats import format_csv_rows
from dlvr_plugin.tools.report.text_table import format_table


def make_evaluation(means):
    """Return an evaluation of one clip with the metrics PSNR and tOF."""
    none = {'frames': None, 'clips': None}
    return {
        'protocol': {'skip_frames': 2},
        'metrics': {
            'psnr': {'label': 'PSNR', 'direction': 'higher', 'decimals': 2, 'unit': 'dB'},
            'tof': {'label': 'tOF', 'direction': 'lower', 'decimals': 3, 'unit': ''},
        },
        'clips': {'a': {'size': [8, 8], 'frames': ['0'], 'frame_rate': None, 'sha256': {}}},
        'methods': {
            name: {
                'mean': {'psnr': psnr, 'tof': tof},
                'intervals': {'psnr': none, 'tof': none},
                'clips': {'a': {'mean': {'psnr': psnr, 'tof': tof}, 'frames': {}, 'sha256': {}}},
            }
            for name, (psnr, tof) in means.items()
        },
    }


def test_ranking_respects_metric_direction():
    text = format_evaluation(make_evaluation({'x': (30, 0.5), 'y': (31, 0.2), 'z': (29, 0.1)}), 'markdown')
    assert '| x | <u>30.00</u> | 0.500 |' in text
    assert '| y | **31.00** | <u>0.200</u> |' in text
    assert '| z | 29.00 | **0.100** |' in text


def test_ranking_treats_equal_rounded_values_as_ties():
    text = format_evaluation(make_evaluation({'x': (30.001, 1), 'y': (30.004, 2), 'z': (29, 3)}), 'markdown')
    assert '| x | **30.00** |' in text
    assert '| y | **30.00** |' in text
    assert '| z | <u>29.00</u> |' in text


def test_tables_handle_single_method_and_infinite_values():
    evaluation = make_evaluation({'x': (math.inf, 0)})
    assert '| x | ∞ | 0.000 |' in format_evaluation(evaluation, 'markdown')
    assert r'x & $\infty$ & 0.000 \\' in format_evaluation(evaluation, 'latex')


def test_table_warns_about_too_few_clips_for_confidence_intervals():
    evaluation = make_evaluation({'x': (30, 1), 'y': (31, 1)})
    assert 'at least two' in format_evaluation(evaluation, 'terminal')
    evaluation['clips'] = dict.fromkeys('abc', evaluation['clips']['a'])
    for method in evaluation['methods'].values():
        method['clips'] = dict.fromkeys('abc', method['clips']['a'])
    assert 'at least two' not in format_evaluation(evaluation, 'terminal')


def test_table_files_have_the_clips_and_the_intervals():
    evaluation = make_evaluation({'x': (30, 1), 'y': (31, 1)})
    evaluation['clips']['b'] = evaluation['clips']['a']
    for method, psnr in zip(evaluation['methods'].values(), (20, 21.2), strict=True):
        method['clips']['b'] = {'mean': {'psnr': psnr, 'tof': 1}, 'frames': {}}
    markdown, latex = (format_evaluation(evaluation, style) for style in ('markdown', 'latex'))
    for part in ('| 95% interval |', '| Difference from x |', '| y | +1.10 (-0.17 to +2.37) |', '| y | **21.20** |'):
        assert part in markdown
    assert '% y & +1.10 ($-$0.17 to +2.37) &' in latex
    assert '% b & PSNR' in latex
    assert latex.count('\n\\begin{tabular}') == 1


def test_special_characters_in_table_names_are_escaped():
    evaluation = make_evaluation({'a|b_c & 50%': (1, 1), 'y': (2, 2)})
    assert '| a\\|b_c & 50% |' in format_evaluation(evaluation, 'markdown')
    assert r'a$|$b\_c \& 50\%' in format_evaluation(evaluation, 'latex')


def test_ansi_codes_do_not_affect_column_width():
    plain = format_table(['name', 'x'], [['a', '1'], ['bb', '2']])
    styled = format_table(['name', 'x'], [['a', '\033[1m1\033[0m'], ['bb', '2']])
    assert styled.replace('\033[1m', '').replace('\033[0m', '') == plain
    assert '\033[1m31.00\033[0m' in format_evaluation(make_evaluation({'x': (30, 1), 'y': (31, 1)}), 'terminal')


def test_csv_escapes_formulas_but_not_negative_numbers():
    assert format_csv_rows([['=cmd()', '-clip', -0.25, None, 'a,b']]) == '\'=cmd(),\'-clip,-0.25,,"a,b"\n'
