"""``dlvr survey table``: summarize the results of a user study."""

import argparse
import sys
from pathlib import Path
from typing import Any

from dlvr_plugin.cli.arguments import LOG
from dlvr_plugin.options.arguments import input_path


def add_parser(commands: Any) -> None:
    """Register the ``dlvr survey table`` subcommand."""
    parser = commands.add_parser(
        'table',
        help='print and save the results of a user study',
        description='Print the preference rates with confidence intervals and significance tests, and save the results '
        'as Markdown, LaTeX, CSV and a figure.',
    )
    parser.add_argument('study', type=input_path, help='study folder created by dlvr survey make')
    parser.add_argument('--out', type=Path, metavar='DIR', help='output folder (default: STUDY/table)')


def run(args: argparse.Namespace) -> None:
    """Print the result tables and save them to the output folder."""
    from dlvr_plugin.core.filesystem.outputs import write_outputs
    from dlvr_plugin.tools.report.figure_style import save_figure
    from dlvr_plugin.tools.survey.answers import AnswerStore
    from dlvr_plugin.tools.survey.tables import draw_preferences, format_csv, format_results
    from dlvr_plugin.tools.survey.tally import count_answers

    store = AnswerStore(args.study)
    answers = store.read()
    store.close()
    tally = count_answers(store.study, answers)
    sys.stdout.write(format_results(store.study, tally, 'text'))
    out = args.out or args.study / 'table'
    out.mkdir(parents=True, exist_ok=True)
    texts = {
        'table.md': format_results(store.study, tally, 'markdown'),
        'table.tex': format_results(store.study, tally, 'latex'),
        'answers.csv': format_csv(store.study, answers),
    }
    write_outputs({out / name: text.encode() for name, text in texts.items()})
    save_figure(draw_preferences(tally), out / 'preferences')
    LOG.info(f'Wrote table.md, table.tex, answers.csv, preferences.png and preferences.pdf to {out}.')
