"""Any printable method name works in ``--results``, sweeps, figures and LaTeX tables."""

# ruff: noqa: RUF001

import shutil
import subprocess

import numpy as np
import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from dlvr_plugin.cli.main import parse
from dlvr_plugin.core.names import why_not_a_folder
from dlvr_plugin.options.arguments import missing_input
from dlvr_plugin.tools.report.curve_figures import Series, draw_curves, draw_tradeoff
from dlvr_plugin.tools.report.figure_style import add_text, fit_texts, new_figure
from dlvr_plugin.tools.report.table_formats import escape_latex, escape_markdown, format_latex_table
from dlvr_plugin.tools.scoring.evaluation_file import parse_results
from tests.tools.sweep.inputs import plan
from tests.tools.sweep.made_sweeps import METRICS

pytestmark = pytest.mark.filterwarnings('ignore:Glyph')

LATEX = {
    'Ours (λ=0.1)': r'Ours ($\lambda$=0.1)',
    r'w/o $\mathcal L_{rel}$': r'w/o $\mathcal L_{rel}$',
    '[12] EDVR': '{}[12] EDVR',
    '*QP<30 | x': '{}*QP$<$30 $|$ x',
    '$5 or $10': r'\$5 or \$10',
    '_a $x_1_2$': r'\_a \$x\_1\_2\$',
    r'$\input{a}$': r'\$\textbackslash{}input\{a\}\$',
}
MATH = [*"xL1_^{}' =λ≠", '{rel}', r'\lambda', r'\mathcal', r'\hat', r'\frac', r'\sqrt', r'\text', r'\,', '[']
PARTS = st.one_of(
    st.sampled_from(['Ours', 'ours', 'debug', *' +*=/\\[]()<>|&%$#_{}~^"`-.:@λ×²éąж中']),
    st.lists(st.sampled_from(MATH), max_size=6).map(lambda parts: f'${"".join(parts)}$'),
    st.characters(categories=['L', 'N', 'P', 'S']),
)
NAMES = st.lists(PARTS, min_size=1, max_size=6).map(lambda parts: ''.join(parts)[:120].strip())
NAMES = NAMES.filter(lambda name: name not in ('', 'GT'))
SEEDED = settings(derandomize=True, database=None, deadline=None, max_examples=40)


@SEEDED
@given(names=st.lists(NAMES, min_size=1, max_size=4, unique=True))
@example(names=[*LATEX, 'Ours', 'Ours+', 'ours', '+'])
def test_any_name_works_in_results_sweeps_and_labels(tmp_path_factory, names):
    root = tmp_path_factory.mktemp('lr=1')
    args = parse(['evaluate', '--results', *(f' {name}={root}' for name in names)])
    assert missing_input(args.parser, args) is None
    assert parse_results(args.results) == dict.fromkeys(names, root)
    folders = {run.name.casefold() for _, run in plan(root, cases=dict.fromkeys(names)).runs()}
    assert len(folders) == len(names)
    assert not any(map(why_not_a_folder, folders))
    fit_texts([add_text(new_figure(1), 0, 0, name) for name in names], 0.5)


def test_plots_accept_invalid_math():
    curves = draw_curves({name: {'l': Series(np.arange(2), np.ones(2))} for name in LATEX}, ['l'])
    curves.draw_without_rendering()
    assert len(curves.legends[0].texts) == len(LATEX)
    draw_tradeoff({name: (index, index) for index, name in enumerate(LATEX)}, *METRICS.values())


def test_tables_show_the_name():
    assert {name: escape_latex(name) for name in LATEX} == LATEX
    assert escape_markdown('*a* [b](c) d_e $L_{1}$') == r'\*a\* [b]\(c) d_e $L_{1}$'


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which('pdflatex'), reason='requires pdflatex')
def test_tables_of_any_names_compile(tmp_path):
    tables = []

    @settings(SEEDED, max_examples=500)
    @given(NAMES)
    def collect(name):
        tables.append(format_latex_table([name, 'PSNR'], [[name, '1'], [name, '∞']]))

    collect()
    document = '\n'.join([r'\documentclass{article}\begin{document}', *tables, r'\end{document}'])
    (tmp_path / 'paper.tex').write_text(document, encoding='utf-8')
    command = ['pdflatex', '-interaction=nonstopmode', '-halt-on-error', '-no-shell-escape', 'paper']
    result = subprocess.run(command, cwd=tmp_path, capture_output=True, check=False)
    assert result.returncode == 0, result.stdout[-600:]
