"""``dlvr survey make``: create a user study from an evaluation."""

import argparse
from collections import Counter
from pathlib import Path
from typing import TYPE_CHECKING, Any

from dlvr_plugin.cli.arguments import LOG, options_of
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.platforms import format_command
from dlvr_plugin.options.arguments import input_path

if TYPE_CHECKING:
    from dlvr_plugin.tools.survey.study import Study


def add_parser(commands: Any) -> None:
    """Register the ``dlvr survey make`` subcommand."""
    parser = commands.add_parser(
        'make',
        help='create a user study from an evaluation',
        description='Create a blind user study from an evaluation. The output contains the images with anonymized '
        'file names and the rules for excluding answers. Each participant gets a trial sequence, a link and a web '
        'page.',
    )
    parser.add_argument(
        'evaluation', type=input_path, help='folder with the evaluation results, as written by dlvr evaluate --out'
    )
    parser.add_argument(
        '--out',
        type=Path,
        required=True,
        metavar='DIR',
        help='output folder for the user study; must not already exist',
    )
    parser.add_argument(
        '--pairs', nargs='+', required=True, metavar='METHOD:OTHER', help='pairs of evaluated methods to compare'
    )
    parser.add_argument(
        '--mode',
        choices=('toggle', 'side-by-side', 'both'),
        default='toggle',
        help='how each image pair is presented: one image at a time with a toggle, side by side, or in both modes '
        '(default: toggle)',
    )
    shown = parser.add_mutually_exclusive_group()
    shown.add_argument(
        '--frames',
        type=int,
        default=3,
        metavar='N',
        help='number of evenly spaced frames to show from each clip (default: 3, or all frames of a shorter clip)',
    )
    shown.add_argument(
        '--whole-clips', action='store_true', help='show whole clips, looped and in sync, instead of single frames'
    )
    parser.add_argument('--clips', nargs='+', metavar='CLIP', help='clips to include in the study (default: all)')
    parser.add_argument(
        '--participants', type=int, default=40, metavar='N', help='number of participants (default: 40)'
    )
    parser.add_argument('--trials', type=int, metavar='N', help='number of comparisons per participant (default: all)')
    parser.add_argument(
        '--half-width',
        type=float,
        default=10.0,
        metavar='P',
        help='target half-width of the confidence interval in percentage points; used to report how many answers are '
        'needed (default: 10)',
    )
    parser.add_argument(
        '--checks',
        type=int,
        default=1,
        metavar='N',
        help='number of attention checks of each type: a pair of identical images, and an original image paired with '
        'a bicubic-upscaled copy (default: 1)',
    )
    parser.add_argument(
        '--practice',
        type=int,
        default=2,
        metavar='N',
        help='number of unscored practice trials at the start (default: 2)',
    )
    parser.add_argument(
        '--seed', type=int, default=0, metavar='N', help='random seed for trial order and A/B assignment (default: 0)'
    )
    parser.add_argument(
        '--min-switches',
        type=int,
        default=1,
        metavar='N',
        help='in toggle mode, exclude answers given after fewer than N switches between the images (default: 1)',
    )
    parser.add_argument(
        '--min-seconds',
        type=float,
        default=1.0,
        metavar='S',
        help='exclude answers given in less than S seconds (default: 1)',
    )
    parser.add_argument(
        '--max-failed-checks',
        type=int,
        default=0,
        metavar='N',
        help='exclude participants who fail more than N attention checks (default: 0)',
    )
    parser.add_argument('--allow-no-difference', action='store_true', help='offer "I see no difference" as an answer')
    parser.add_argument(
        '--texts',
        nargs='+',
        default=['en'],
        metavar='FILE',
        help='languages offered to participants: en, de, or paths to YAML files with custom translations (default: en)',
    )
    parser.add_argument(
        '--image-format', choices=('png', 'webp'), default='png', help='image format; png is lossless (default: png)'
    )
    parser.add_argument(
        '--quality',
        type=int,
        default=95,
        metavar='N',
        help='compression quality for WebP images, between 90 and 100 (default: 95)',
    )
    parser.add_argument(
        '--frame-rate',
        type=float,
        default=24.0,
        metavar='F',
        help='playback frame rate for clips that do not specify one (default: 24)',
    )


def run(args: argparse.Namespace) -> None:
    """Create the user study and report the expected width of its confidence intervals."""
    from dlvr_plugin.tools.survey.make_study import LINKS, StudyOptions, make_study
    from dlvr_plugin.tools.survey.study import SITE, Rules

    if not 0.1 <= args.half_width < 50:
        raise InvalidValueError(f'--half-width must be at least 0.1 and less than 50, got {args.half_width:g}.')
    options = options_of(args, StudyOptions, rules=options_of(args, Rules))
    study = make_study(args.evaluation, args.out, options)
    LOG.info(
        f'{args.out}: {len(study.participants)} participants with {len(study.participants[0].turns)} comparisons each, '
        f'including practice trials and attention checks. The participant links are in {args.out / LINKS}.'
    )
    for line in describe_numbers(study, args.half_width / 100):
        LOG.info(line)
    LOG.info(
        f'To host the study elsewhere, upload {args.out / SITE} to a web server and merge the answer files with dlvr '
        'survey collect.'
    )
    LOG.info(f'Next: dlvr survey serve {format_command(args.out)}')


def describe_numbers(study: 'Study', half_width: float) -> list[str]:
    """Summarize the planned and required sample sizes of a user study as lines of text.

    The required sample size is the number of answers needed for a confidence interval of +/- ``half_width``.
    """
    from dlvr_plugin.tools.survey.tally import answers_needed, widest_half

    def describe(count: int) -> str:
        verdict = 'enough' if count >= needed else 'too few'
        return f'{count} answers (±{100 * widest_half(count):.1f}%, {verdict})'

    needed = answers_needed(half_width)
    lines = [f'A confidence interval of at most ±{100 * half_width:g}% requires {needed} valid answers.']
    asked = Counter(turn.comparison for participant in study.participants for turn in participant.turns)
    per_clip: dict[tuple[int, str], Counter[str]] = {}
    for index, comparison in enumerate(study.comparisons):
        if comparison.pair is not None:
            per_clip.setdefault((comparison.pair, comparison.mode), Counter())[comparison.clip] += asked[index]
    for (pair, mode), counts in per_clip.items():
        lines.append(
            f'{":".join(study.pairs[pair])} ({mode}): {describe(counts.total())} in total and '
            f'{describe(min(counts.values()))} per clip, if all participants finish.'
        )
    return lines
