"""``dlvr survey table``: what the answers of a study say."""

import argparse
import sys
from pathlib import Path
from typing import Any

from dlvr_plugin.cli.arguments import LOG
from dlvr_plugin.options.arguments import input_path


def add_parser(commands: Any) -> None:
    """Add the subcommand to those of ``dlvr survey``."""
    parser = commands.add_parser(
        'table',
        help='print and write what the answers say',
        description='Print preferences with intervals and tests, and write them as Markdown, LaTeX, CSV and a figure.',
    )
    parser.add_argument('study', type=input_path, help='folder that dlvr survey make wrote')
    parser.add_argument('--out', type=Path, metavar='DIR', help='folder to write (default: STUDY/table)')


def run(args: argparse.Namespace) -> None:
    """Print the tables, and write them."""
    from dlvr_plugin.core.outputs import has_manifest, write_outputs
    from dlvr_plugin.report.figure_style import save_figure
    from dlvr_plugin.survey.answers import AnswerStore
    from dlvr_plugin.survey.preference_figure import draw_preferences
    from dlvr_plugin.survey.tables import format_csv, format_latex, format_markdown, format_text
    from dlvr_plugin.survey.tally import count_answers

    store = AnswerStore(args.study)
    answers = store.read()
    store.close()
    tally = count_answers(store.study, answers)
    sys.stdout.write(format_text(store.study, tally))
    out = args.out or args.study / 'table'
    out.mkdir(parents=True, exist_ok=True)
    texts = {
        'table.md': format_markdown(store.study, tally),
        'table.tex': format_latex(store.study, tally),
        'answers.csv': format_csv(store.study, answers),
    }
    is_older = args.out is None and not has_manifest(out)
    write_outputs({out / name: text.encode() for name, text in texts.items()}, keep_aside=is_older)
    save_figure(draw_preferences(tally), out / 'preferences', keep_aside=is_older)
    LOG.info(f'{out}: table.md, table.tex, answers.csv, preferences.png and .pdf are written.')
