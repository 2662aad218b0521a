"""``dlvr survey make``: make a study from an evaluation."""

import argparse
from collections import Counter
from pathlib import Path
from typing import TYPE_CHECKING, Any

from dlvr_plugin.cli.arguments import LOG, options_of
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.options.arguments import input_path

if TYPE_CHECKING:
    from dlvr_plugin.survey.study import Study


def add_parser(commands: Any) -> None:
    """Add the subcommand to those of ``dlvr survey``."""
    parser = commands.add_parser(
        'make',
        help='make a study from an evaluation',
        description='Make a study: pictures under names that tell nothing, what each participant is shown, the rules '
        'of exclusion, links and pages.',
        formatter_class=argparse.ArgumentDefaultsHelpFormatter,
    )
    parser.add_argument('evaluation', type=input_path, help='folder that dlvr evaluate --out wrote')
    parser.add_argument(
        '--out', type=Path, required=True, metavar='DIR', help='folder to write, which must not exist yet'
    )
    parser.add_argument(
        '--pairs', nargs='+', required=True, metavar='METHOD:OTHER', help='methods of the evaluation to compare'
    )
    parser.add_argument(
        '--mode',
        choices=('toggle', 'side-by-side', 'both'),
        default='toggle',
        help='switch between two pictures in one place, or show them beside each other',
    )
    shown = parser.add_mutually_exclusive_group()
    shown.add_argument('--frames', type=int, default=3, metavar='N', help='of each clip, at equal distances')
    shown.add_argument('--whole-clips', action='store_true', help='show whole clips, played in step, again and again')
    parser.add_argument('--clips', nargs='+', metavar='CLIP', help='clips to show (default: all)')
    parser.add_argument('--participants', type=int, default=40, metavar='N', help='how many take part')
    parser.add_argument('--trials', type=int, metavar='N', help='comparisons of each participant (default: all)')
    parser.add_argument(
        '--half-width',
        type=float,
        default=10.0,
        metavar='P',
        help='percent that an interval may reach to either side, to say how many answers that takes',
    )
    parser.add_argument('--checks', type=int, default=1, metavar='N', help='attention checks of each of the two kinds')
    parser.add_argument('--practice', type=int, default=2, metavar='N', help='comparisons that do not count, first')
    parser.add_argument('--seed', type=int, default=0, metavar='N', help='of order and sides')
    parser.add_argument(
        '--min-switches', type=int, default=1, metavar='N', help='fewer switches: the answer does not count'
    )
    parser.add_argument(
        '--min-seconds', type=float, default=1.0, metavar='S', help='less time: the answer does not count'
    )
    parser.add_argument(
        '--max-failed-checks',
        type=int,
        default=0,
        metavar='N',
        help='more failed checks: no answer of the participant counts',
    )
    parser.add_argument('--allow-no-difference', action='store_true', help='offer "I see no difference" as an answer')
    parser.add_argument(
        '--texts', nargs='+', default=['en'], metavar='FILE', help='languages, en or de, or files with own texts'
    )
    parser.add_argument('--image-format', choices=('png', 'webp'), default='png', help='png keeps every pixel')
    parser.add_argument('--quality', type=int, default=95, metavar='N', help='of webp, 90-100')
    parser.add_argument('--frame-rate', type=float, default=24.0, metavar='F', help='of clips that do not say theirs')


def run(args: argparse.Namespace) -> None:
    """Make the study, and say how sure its numbers will be."""
    from dlvr_plugin.survey.make_study import LINKS, StudyOptions, make_study
    from dlvr_plugin.survey.study import SITE, Rules

    if not 0.1 <= args.half_width < 50:
        raise InvalidValueError(f'--half-width must be 0.1 to below 50 percent, got {args.half_width:g}.')
    options = options_of(args, StudyOptions, rules=options_of(args, Rules))
    study = make_study(args.evaluation, args.out, options)
    LOG.info(
        f'{args.out}: {len(study.participants)} participants, {len(study.participants[0].turns)} comparisons each, '
        f'practice and checks included. Their links: {args.out / LINKS}.'
    )
    for line in describe_numbers(study, args.half_width / 100):
        LOG.info(line)
    LOG.info(f'Now: dlvr survey serve {args.out}, or put {args.out / SITE} on a web server and collect their files.')


def describe_numbers(study: 'Study', half_width: float) -> list[str]:
    """Return how many answers a wished interval takes, and how many the study gets at most."""
    from dlvr_plugin.survey.preference import answers_needed, widest_half

    def describe(count: int) -> str:
        verdict = 'enough' if count >= needed else 'too few'
        return f'{count} answers (± {100 * widest_half(count):.1f} %, {verdict})'

    needed = answers_needed(half_width)
    lines = [f'An interval of at most {100 * half_width:g} % to either side takes {needed} answers that count.']
    of_pair: Counter[tuple[int, str]] = Counter()
    of_clip: Counter[tuple[int, str, str]] = Counter()
    for comparison in study.comparisons:
        if comparison.pair is not None:
            of_pair[comparison.pair, comparison.mode] = of_clip[comparison.pair, comparison.mode, comparison.clip] = 0
    for participant in study.participants:
        for turn in participant.turns:
            comparison = study.comparisons[turn.comparison]
            if comparison.pair is not None:
                of_pair[comparison.pair, comparison.mode] += 1
                of_clip[comparison.pair, comparison.mode, comparison.clip] += 1
    for (pair, mode), count in of_pair.items():
        fewest = min(each for (index, of_mode, _), each in of_clip.items() if (index, of_mode) == (pair, mode))
        lines.append(
            f'{":".join(study.pairs[pair])} ({mode}): {describe(count)} in all, '
            f'{describe(fewest)} a clip, if all answer.'
        )
    return lines
