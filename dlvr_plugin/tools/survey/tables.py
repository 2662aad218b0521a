"""The results of a user study as tables and as a figure.

The Markdown and LaTeX tables follow the layout of Tables 3 and 8 in the paper.
"""

from collections import Counter
from collections.abc import Sequence

from matplotlib.axes import Axes
from matplotlib.figure import Figure

from dlvr_plugin.tools.report.figure_style import (
    COLORS,
    FONT_SIZE,
    WIDTH,
    add_text,
    as_label,
    figure_style,
    fit_texts,
    new_figure,
)
from dlvr_plugin.tools.report.table_formats import Style, Table, format_csv_rows, render
from dlvr_plugin.tools.survey.answers import StoredAnswer
from dlvr_plugin.tools.survey.study import Mode, Study
from dlvr_plugin.tools.survey.tally import (
    Group,
    Interval,
    Reason,
    Score,
    Tally,
    agreement,
    bradley_terry,
    count_wins,
    estimate_rate,
    exact_interval,
    expected_choice,
    list_exclusions,
)

MODE_NAMES: dict[Mode, str] = {'toggle': 'toggle view', 'side': 'side by side'}
_REASONS: dict[Reason, str] = {
    'failed check': 'for failed attention checks',
    'too quick': 'for a short response time',
    'no switch': 'for too few switches',
}
_ALL, _MEAN = 'all', 'Avg'
_NONE = '–'
_SCREEN = ('width', 'height', 'window_width', 'window_height', 'pixel_ratio')
_COLUMNS = [
    *('participant', 'turn', 'kind', 'mode', 'clip', 'frame', 'a', 'b', 'choice', 'preferred', 'seconds', 'switches'),
    *(f'screen_{name}' for name in _SCREEN),
    *('scale', 'language', 'received', 'expected', 'excluded'),
]
_ROW, _TITLE, _BOTTOM, _LEFT, _RIGHT = 0.22, 0.32, 0.42, 1.3, 0.9  # inches


def format_results(study: Study, tally: Tally, style: Style) -> str:
    """Format all statistics as text, or the preference rates (%) of each presentation mode as Markdown or LaTeX."""
    notes = _notes(study, tally)
    if style in ('markdown', 'latex'):
        modes = dict.fromkeys(group.mode for group in tally.groups)
        by_mode = ([group for group in tally.groups if group.mode == mode] for mode in modes)
        return render(list(map(_paper_table, by_mode)), notes, style)
    tables = list(map(_group_table, tally.groups))
    for names, wins in count_wins(tally):
        if scores := bradley_terry(wins):
            tables.append(_score_table(names, scores))
        else:
            notes.append(
                f'Cannot compute Bradley-Terry scores for {", ".join(names)}. A method or a group of methods never won '
                'or never lost against the rest, so its score would be infinite.'
            )
    return render(tables, notes, style)


def format_csv(study: Study, answers: Sequence[StoredAnswer]) -> str:
    """Export the raw answers as CSV, including practice trials and attention checks.

    Each row contains one answer and the details of the comparison that was shown.
    """
    rows: list[Sequence[object]] = [_COLUMNS]
    numbers = {each.token: index for index, each in enumerate(study.participants)}
    for answer, exclusion in zip(answers, list_exclusions(study, answers), strict=True):
        participant = numbers[answer.participant]
        turn = study.participants[participant].turns[answer.turn]
        comparison = study.comparisons[turn.comparison]
        pair = study.pairs[comparison.pair] if comparison.pair is not None else ('', '')
        sides = pair[::-1] if turn.swapped else pair
        preferred = {'a': sides[0], 'b': sides[1], 'none': ''}[answer.choice]
        record = answer.record
        row = [participant, answer.turn, comparison.kind, comparison.mode, comparison.clip, comparison.frame]
        row += [*sides, answer.choice, preferred, record['seconds'], record['switches']]
        row += [*(record['screen'][name] for name in _SCREEN), record['view']['scale']]
        row += [record['language'], f'{answer.received:.3f}']
        rows.append([*row, expected_choice(study, comparison, turn), exclusion])
    return format_csv_rows(rows)


def _notes(study: Study, tally: Tally) -> list[str]:
    """Return the notes for the result tables: participation, exclusions, statistical methods and position bias."""
    rules = study.rules
    excluded = sum((group.excluded for group in tally.groups), Counter[Reason]())
    notes = [
        f'Participants: {len(study.participants)} invited, {tally.num_started} started, {tally.num_finished} finished, '
        f'{tally.num_failed} failed the attention checks.',
        f'Exclusion rules, fixed before the study: minimum response time {rules.min_seconds:g} s, minimum number of '
        f'switches in toggle view {rules.min_switches}, maximum number of failed checks {rules.max_failed_checks}.',
        f'Excluded answers: {_format_exclusions(excluded) or "none"}.',
        f'Images: {study.picture}. Placement and order were randomized per participant with seed {study.seed}.',
        "The 95% confidence intervals (CI) are exact (Clopper-Pearson), or Student's over the participants where "
        'those are wider. They hold for these clips. p-values are from the matching two-sided test against no '
        'preference.',
    ]
    votes = [vote for group in tally.groups for _, vote in group.votes]
    chose_a = sum(vote.chose_a for vote in votes)
    if votes:
        interval = estimate_rate((vote.participant, vote.chose_a) for vote in votes).interval
        percent = _percent_of(chose_a, len(votes), interval)
        notes.append(f'Position bias: A was chosen in {percent} of the valid answers.')
    if tally.same[1]:
        percent = _percent_of(*tally.same, exact_interval(*tally.same))
        notes.append(f'With identical images (n = {tally.same[1]}), A was chosen in {percent}.')
    return notes


def _format_exclusions(excluded: Counter[Reason]) -> str:
    return ', '.join(f'{count} {_REASONS[reason]}' for reason, count in sorted(excluded.items()))


def _group_table(group: Group) -> Table:
    title = f'{group.pair[0]} vs. {group.pair[1]}, {MODE_NAMES[group.mode]}'
    rows = []
    for clip in (*group.clips, None):
        num_first, num_votes = group.count(clip)
        ties = group.no_difference.total() if clip is None else group.no_difference[clip]
        cells = [_NONE] * 4
        if num_votes:
            first, second = (f'{100 * part / num_votes:.1f}%' for part in (num_first, num_votes - num_first))
            interval, p_value = group.rate(clip)
            cells = [first, _format_interval(interval), second, format_p_value(p_value)]
        rows.append([clip or _ALL, str(num_votes), str(ties), *cells])
    headers = ['clip', 'answers', 'no difference', group.pair[0], '95% interval', group.pair[1], 'p']
    lines = []
    if (found := agreement(group.questions())) is not None:
        kappa = 'undefined' if found.kappa is None else f'{found.kappa:.3f}'
        lines.append(f"Pairwise agreement between participants: {100 * found.observed:.1f}%, Fleiss' kappa {kappa}.")
    if excluded := _format_exclusions(group.excluded):
        lines.append(f'Excluded answers: {excluded}.')
    return Table(headers, rows, title, lines)


def _score_table(names: Sequence[str], scores: Sequence[Score]) -> Table:
    ranked = sorted(zip(names, scores, strict=True), key=lambda each: -each[1].score)
    rows = [[name, f'{score:+.3f}', f'{low:+.3f} to {high:+.3f}'] for name, (score, (low, high)) in ranked]
    return Table(['Bradley-Terry', 'score', '95% interval'], rows)


def _paper_table(groups: Sequence[Group]) -> Table:
    """Return a table with two rows per method pair, listing the preference rate per clip and the mean over clips."""
    clips = list(dict.fromkeys(clip for group in groups for clip in group.clips))
    rows = []
    for group in groups:
        counts = [group.count(clip) for clip in clips]
        for is_second, name in enumerate(group.pair):
            shares = [
                100 * ((num_votes - num_first) if is_second else num_first) / num_votes if num_votes else None
                for num_first, num_votes in counts
            ]
            known = [share for share in shares if share is not None]
            mean = sum(known) / len(known) if len(known) == len(clips) else None
            low, high = group.rate().interval
            interval = Interval(1 - high, 1 - low) if is_second else Interval(low, high)
            cells = [_NONE if share is None else f'{share:.1f}' for share in (*shares, mean)]
            rows.append([name, *cells, _format_interval(interval) if group.votes else _NONE])
    return Table(['Method', *clips, _MEAN, 'Pooled 95% CI'], rows, MODE_NAMES[groups[0].mode].capitalize())


def _format_interval(interval: Interval) -> str:
    return f'{100 * interval.low:.1f} to {100 * interval.high:.1f}%'


def format_p_value(value: float) -> str:
    """Format a p-value with four decimals, or as '< 0.0001' if it is smaller than that."""
    return '< 0.0001' if value < 0.0001 else f'{value:.4f}'


def _percent_of(count: int, total: int, interval: Interval) -> str:
    return f'{100 * count / total:.1f}% (95% CI: {_format_interval(interval)})'


def draw_preferences(tally: Tally) -> Figure:
    """Plot how often the first method of each pair was preferred, both per clip and overall.

    The figure has one panel for each method pair and presentation mode.
    """
    groups = tally.groups
    heights = [_ROW * (len(group.clips) + 1) for group in groups]
    with figure_style():
        figure = new_figure(sum(heights) + len(groups) * (_TITLE + _BOTTOM))
        top = 0.0
        for group, height in zip(groups, heights, strict=True):
            title = f'{group.pair[0]} preferred to {group.pair[1]}, {MODE_NAMES[group.mode]}'
            text = add_text(figure, WIDTH / 2, top + 0.1, title, fontsize=FONT_SIZE)
            fit_texts([text], WIDTH - 0.2)
            total_height = figure.get_size_inches()[1]
            bottom = 1 - (top + _TITLE + height) / total_height
            axes = figure.add_axes((_LEFT / WIDTH, bottom, (WIDTH - _LEFT - _RIGHT) / WIDTH, height / total_height))
            _fill(axes, group)
            fit_texts(axes.get_yticklabels(), _LEFT - 0.1)
            top += _TITLE + height + _BOTTOM
    return figure


def _fill(axes: Axes, group: Group) -> None:
    lines: Sequence[str | None] = [None, *reversed(group.clips)]
    for y, clip in enumerate(lines):
        num_first, num_votes = group.count(clip)
        axes.text(101, y, f' n = {num_votes}', va='center', fontsize=FONT_SIZE - 1)
        if not num_votes:
            continue
        share, bounds = 100 * num_first / num_votes, [100 * bound for bound in group.rate(clip).interval]
        color = COLORS[1] if clip is None else COLORS[0]
        axes.plot(bounds, [y, y], color=color, linewidth=1.2, solid_capstyle='butt')
        axes.plot([share], [y], 'D' if clip is None else 'o', color=color, markersize=4)
    axes.axvline(50, color='0.5', linewidth=0.7, linestyle='--', zorder=0)
    axes.set(xlim=(0, 100), ylim=(-0.6, len(lines) - 0.4), xlabel='preference rate (%) with 95% confidence interval')
    axes.set_yticks(range(len(lines)), [as_label(clip or 'all') for clip in lines])
    axes.grid(axis='x')
    axes.spines[['top', 'right']].set_visible(False)
