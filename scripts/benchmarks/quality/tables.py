"""Reads and writes the benchmark's CSV files, and formats them as the tables of the docs."""

import csv
import io
import re
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from statistics import fmean
from typing import Any

import numpy as np
from scipy import stats

from dlvr_plugin.core.filesystem.files import write_atomic

Row = Mapping[str, Any]
# The question 'sharp' asks for overall quality. Stored ratings contain that key.
QUESTIONS = {'sharp': ('preferred', 'rated worse'), 'natural': ('more natural', 'less natural')}
RATERS = 3  # per question
START, TRUTH = 'Starting model', 'Ground truth'
COLUMNS = {  # the heading and the decimals
    'lpips': ('LPIPS ↓', 3),
    'dists': ('DISTS ↓', 3),
    'psnr': ('PSNR (dB) ↑', 2),
    'tof': ('tOF ↓', 3),
    'grid': ('Grid (%) ↓', 2),
    'mosaic': ('Mosaic (%) ↓', 1),
    'chroma_noise': ('Color noise', 2),
    'color_drift': ('Cast ↓', 2),
}
LARGEST_PSNR_LOSS = 0.8  # in dB, for a weight that the search may choose
SMALLEST_GAIN = 0.02  # of the starting model's LPIPS, which is about the spread between seeds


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


def store_scores(path: Path, rows: Sequence[Row], labels: Sequence[str]) -> None:
    """Replace or add runs in a CSV file, whose methods get the order of ``labels``."""
    stored = read_csv(path) if path.exists() else []
    merged = {(row['set'], row['method'], int(row['seed']), row['clip']): row for row in (*stored, *rows)}
    places = {label: place for place, label in enumerate(labels)}
    write_atomic(path, csv_bytes(sorted(merged.values(), key=lambda row: places.get(row['method'], len(places)))))


def grouped(rows: Iterable[Row], *keys: str) -> dict[tuple[Any, ...], list[Row]]:
    """Group rows by their values in some columns, in the order of their first occurrence."""
    groups = defaultdict(list)
    for row in rows:
        groups[tuple(row[key] for key in keys)].append(row)
    return groups


def format_mean(values: Sequence[float], digits: int, sign: str = '') -> str:
    """Format the mean over runs, with a 95% Student interval if there are several. ``sign`` is '+' or empty."""
    if not values or np.isnan(values).any():
        return ''
    interval = f' ± {stats.t.ppf(0.975, len(values) - 1) * stats.sem(values):.{digits}f}' if len(values) > 1 else ''
    return f'{round(fmean(values), digits) + 0.0:{sign}.{digits}f}{interval}'  # adding zero turns -0 into 0


def markdown(headings: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    """Format a Markdown table whose cells stay plain text."""
    escaped = ([re.sub(r"([^\w ,.:%'+±-])", r'\\\1', cell) for cell in row] for row in rows)
    heading, *lines = (f'| {" | ".join(line)} |\n' for line in (headings, *escaped))
    return ''.join((heading, '|---' * len(headings), '|\n', *lines))


def mean_of(clips: Sequence[Row], key: str) -> float:
    """Return the mean of a column."""
    return fmean(float(clip[key]) for clip in clips)


def change(key: str, before: float, after: float) -> float:
    """Return the change of a score, in dB for PSNR and otherwise in percent."""
    return after - before if key == 'psnr' else 100 * (after / before - 1)


def change_table(rows: Sequence[Row], facts: Mapping[str, Mapping[str, str]] | None = None) -> str:
    """Format the scores of each set's starting model, and how each run changes them. Artifact scores are absolute.

    ``facts`` has further columns for the first set, by heading and run.
    """
    lines, keys, artifacts, facts = [], ('lpips', 'dists', 'psnr', 'tof'), ('grid', 'mosaic'), facts or {}
    for (name,), of_set in grouped(rows, 'set').items():
        start = grouped(of_set, 'method')[START,]
        for (method,), clips in grouped(of_set, 'method').items():
            cells = []
            for key in (*keys, *artifacts):
                means = [mean_of(each, key) for each in grouped(clips, 'seed').values()]
                if method == START or key in artifacts:
                    cells.append(format_mean(means, COLUMNS[key][1]))
                else:
                    changes = [change(key, mean_of(start, key), each) for each in means]
                    cells.append(format_mean(changes, 2, '+') if key == 'psnr' else f'{format_mean(changes, 0, "+")}%')
            cells += [column.get(method, '') if name == rows[0]['set'] else '' for column in facts.values()]
            lines.append([name.partition('_')[0] if method == START else '', method, *cells])
    headings = ['Set', 'Run', *(COLUMNS[key][0] for key in (*keys, *artifacts)), *facts]
    return markdown(headings, lines).replace(' ± ', ' ±')


def chosen_weights(rows: Sequence[Row]) -> list[str]:
    """Return the run of a search with the best LPIPS per loss. A run that loses too much PSNR is ranked by that.

    A loss keeps its usual weight, unless another one is better by more than ``SMALLEST_GAIN``.
    """
    runs = {method: clips for (method,), clips in grouped(rows, 'method').items()}
    start = runs.pop(START)

    def rank(name: str) -> tuple[float, float]:
        excess = mean_of(start, 'psnr') - mean_of(runs[name], 'psnr') - LARGEST_PSNR_LOSS
        lpips = mean_of(runs[name], 'lpips') / mean_of(start, 'lpips')
        if np.isnan(excess + lpips):  # NaN would make the order arbitrary
            return np.inf, np.inf
        return max(excess, 0), lpips - SMALLEST_GAIN * name.endswith(' x 1')

    best: dict[str, str] = {}
    for name in sorted(runs, key=rank):
        best.setdefault(name.rpartition(' x ')[0], name)
    return [name for name in runs if name in best.values()]


def wins_and_losses(answers: Sequence[Row]) -> list[tuple[int, int]]:
    """Return for each rater how often the method won against its rival, and how often it lost. Ties are omitted."""
    counts = []
    for votes in grouped(sorted(answers, key=lambda row: int(row['rater'])), 'rater').values():
        won = [row[row['answer']] == row['method'] for row in votes if row['answer'] != 'tie']
        counts.append((sum(won), len(won) - sum(won)))
    return counts


def _verdict(counts: Sequence[tuple[int, int]], better: str, worse: str) -> str:
    """Judge one question. A rater tends to recognize a look and to vote alike on all pairs, so raters are counted."""
    if len(counts) < RATERS:
        return 'too few raters'
    if all(wins > losses for wins, losses in counts):
        return better
    if all(wins < losses for wins, losses in counts):
        return worse
    return 'tied' if all(wins == losses for wins, losses in counts) else 'raters disagree'


def rating_table(rows: Sequence[Row]) -> str:
    """Format each rater's wins and losses per question, with a verdict that requires all raters to agree."""
    lines = []
    for (method, rival), answers in grouped(rows, 'method', 'rival').items():
        cells = []
        for question, outcomes in QUESTIONS.items():
            counts = wins_and_losses([row for row in answers if row['question'] == question])
            votes = (f'{wins}-{losses}' for wins, losses in counts)
            cells.append(', '.join((_verdict(counts, *outcomes).capitalize(), *votes)))
        lines.append([f'{method} against {rival}', *cells])
    return markdown(['Model-labelled pairs', 'Overall quality', 'Naturalness'], lines)
