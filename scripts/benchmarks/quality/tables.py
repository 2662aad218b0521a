"""Reads and writes the benchmark's CSV files, and formats them as the tables of the docs."""

import csv
import io
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from statistics import fmean, geometric_mean, multimode
from typing import Any

from runs import format_mean, markdown
from scipy.stats import binomtest

Row = Mapping[str, Any]
QUESTIONS = ('sharp', 'natural')
RATERS = 2  # per question
COLUMNS = {  # the heading and the decimals
    'lpips': ('LPIPS ↓', 3),
    'dists': ('DISTS ↓', 3),
    'dinov2': ('DINOv2 ↓', 3),
    'psnr': ('PSNR (dB) ↑', 2),
    'mosaic': ('Mosaic (%) ↓', 1),
    'aliasing': ('Aliasing ↓', 2),
    'grid': ('Grid (%) ↓', 2),
    'contrast': ('Contrast', 2),
    'tof': ('tOF ↓', 3),
    'minutes': ('Minutes', 0),
}


def csv_bytes(rows: Sequence[Row]) -> bytes:
    """Return a CSV file with the keys of all rows as its columns."""
    file = io.StringIO()
    writer = csv.DictWriter(file, list(dict.fromkeys(key for row in rows for key in row)), lineterminator='\n')
    writer.writeheader()
    writer.writerows({key: round(x, 5) if isinstance(x, float) else x for key, x in row.items()} for row in rows)
    return file.getvalue().encode()


def read_csv(path: Path) -> list[Row]:
    """Return the rows of a CSV file."""
    return list(csv.DictReader(path.read_text(encoding='utf-8-sig').splitlines()))


def grouped(rows: Iterable[Row], *keys: str) -> dict[tuple[Any, ...], list[Row]]:
    """Group rows by their values in some columns, in the order of their first occurrence."""
    groups = defaultdict(list)
    for row in rows:
        groups[tuple(row[key] for key in keys)].append(row)
    return groups


def score_table(rows: Sequence[Row]) -> str:
    """Format one line per set and method, with 95% Student intervals if there are several seeds."""
    shown = {key: column for key, column in COLUMNS.items() if any(row.get(key, '') != '' for row in rows)}
    lines, previous = [], None
    for (name, method), runs in grouped(rows, 'set', 'method').items():
        values = ([float(run[key]) for run in runs if run.get(key, '') != ''] for key in shown)
        means = map(format_mean, values, (digits for _, digits in shown.values()))
        lines.append(['' if name == previous else name, method, *means])
        previous = name
    return markdown(['Set', 'Method', *(heading for heading, _ in shown.values())], lines)


def best_method(rows: Sequence[Row]) -> str:
    """Return the method with the lowest geometric mean of the perceptual metrics, since each favors its own network.

    Differences below 1% count as ties, and the higher PSNR decides them.
    """
    runs, keys = grouped(rows, 'method'), ('lpips', 'dists', 'dinov2')
    means = {name: geometric_mean(float(row[key]) for row in each for key in keys) for name, each in runs.items()}
    tied = (name for name, mean in means.items() if mean < 1.01 * min(means.values()))
    return max(tied, key=lambda name: fmean(float(row['psnr']) for row in runs[name]))[0]


def preferred(answers: Sequence[Row]) -> str | None:
    """Return the method that the answers to one question favor at the 5% level of a sign test, or None.

    The raters see the same crops, so each crop counts once, for the method with more votes.
    """
    crops: Counter[str] = Counter()
    for votes in grouped(answers, 'crop').values():
        if len(leaders := multimode(row[row['answer']] for row in votes if row['answer'] != 'tie')) == 1:
            crops.update(leaders)
    return next((m for m, wins in crops.most_common(1) if binomtest(wins, crops.total()).pvalue < 0.05), None)


def rating_table(rows: Sequence[Row]) -> str:
    """Format each rater's wins and losses per comparison. A method wins only if it wins under both questions."""
    lines = []
    for (method, rival), answers in grouped(rows, 'method', 'rival').items():
        cells, winners = [], set()
        for question in QUESTIONS:
            asked = [row for row in answers if row['question'] == question]
            votes = [Counter(row.get(row['answer']) for row in each) for each in grouped(asked, 'rater').values()]
            cells.append(', '.join(f'{each[method]} to {each[rival]}' for each in votes))
            winners.add(preferred(asked) if len(votes) >= RATERS else None)
        winner = winners.pop() if len(winners) == 1 else None
        lines.append([f'{method} against {rival}', *cells, winner or 'Inconclusive'])
    return markdown(['Model-labelled pairs', *map(str.capitalize, QUESTIONS), 'Winner'], lines)
