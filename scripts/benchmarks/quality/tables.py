"""Reads and writes the benchmark's CSV files, and formats them as the tables of the docs."""

import csv
import io
import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from statistics import fmean, geometric_mean
from typing import Any

from runs import format_mean, markdown
from scipy.stats import binomtest

Row = Mapping[str, Any]
# The question 'sharp' asks for overall quality. Stored ratings contain that key.
QUESTIONS = {'sharp': ('preferred', 'rival preferred'), 'natural': ('more natural', 'less natural')}
RATERS = 2  # per question
COLUMNS = {  # the heading and the decimals
    'lpips': ('LPIPS ↓', 3),
    'dists': ('DISTS ↓', 3),
    'dinov2': ('DINOv2 ↓', 3),
    'psnr': ('PSNR (dB) ↑', 2),
    'psnr_y': ('Y-PSNR (dB) ↑', 2),
    'mosaic': ('Mosaic (%) ↓', 1),
    'aliasing': ('Aliasing ↓', 2),
    'grid': ('Grid (%) ↓', 2),
    'contrast': ('Contrast', 2),
    'tof': ('tOF ↓', 3),
    'minutes': ('Minutes', 0),
}
_CLIP_COLUMNS = ('lpips', 'dists', 'psnr', 'psnr_y', 'mosaic', 'tof')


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
    """Format one line per set and method, with 95% Student intervals if there are several seeds.

    Rows for single clips are averaged.
    """
    if any('clip' in row for row in rows):
        rows = [
            {'set': name, 'method': method, **{key: fmean(float(row[key]) for row in clips) for key in _CLIP_COLUMNS}}
            for (name, method), clips in grouped(rows, 'set', 'method').items()
        ]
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


def wins_and_losses(answers: Sequence[Row]) -> tuple[int, int]:
    """Return the number of clips or images on which the method has more votes than its rival, and fewer.

    The crops of a clip are correlated, and all raters see the same crops, so each clip or image counts once.
    """
    leads: Counter[str] = Counter()
    for row in answers:
        if row['answer'] != 'tie':
            leads[re.sub(r' y\d+ x\d+$', '', row['crop'])] += 1 if row[row['answer']] == row['method'] else -1
    return sum(lead > 0 for lead in leads.values()), sum(lead < 0 for lead in leads.values())


def rating_table(rows: Sequence[Row]) -> str:
    """Format the method's share of the wins per question, and name each lead that passes a sign test at 5%."""
    lines = []
    for (method, rival), answers in grouped(rows, 'method', 'rival').items():
        cells, findings = [], []
        for question, (better, worse) in QUESTIONS.items():
            wins, losses = wins_and_losses(asked := [row for row in answers if row['question'] == question])
            cells.append(f'{wins} of {total}' if (total := wins + losses) else 'All tied' * bool(asked))
            if total and binomtest(wins, total).pvalue < 0.05:
                findings.append(better if wins > losses else worse)
        lines.append([f'{method} against {rival}', *cells, ', '.join(findings).capitalize() or 'None'])
    headings = (better.capitalize() for better, _ in QUESTIONS.values())
    return markdown(['Model-labelled pairs', *headings, 'Significant difference'], lines)
