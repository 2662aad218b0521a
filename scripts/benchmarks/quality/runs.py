"""The arguments, checkpoints, training times and tables that the comparison scripts share."""

import re
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import numpy as np
from scipy import stats

from dlvr_plugin.core.errors import DataError


def checkpoints_of(path: Path) -> dict[int, Path]:
    """Return the generator checkpoints of an experiment folder by iteration. A single file counts as iteration 0."""
    if not path.is_dir():
        return {0: path}
    found = {int(m[1]): each for each in path.glob('models/*') if (m := re.fullmatch(r'net_g_(\d+)\.pth', each.name))}
    if not found:
        raise DataError(f'{path} contains no models/net_g_ITERATION.pth. Pass an experiment folder or a checkpoint.')
    return dict(sorted(found.items()))


def training_minutes(path: Path, iteration: int, quantile: float = 0.5) -> float:
    """Return the time that an experiment needs to reach an iteration, from the log of ``dlvr train``, or else NaN.

    It is based on a quantile of the step times, so interruptions and other programs hardly affect it.
    """
    logs = (each.read_text(encoding='utf-8', errors='replace') for each in path.glob('train_*.log'))
    seconds = [float(each) for log in logs for each in re.findall(r'\| ([\d.]+) s/iter', log)]
    return iteration * float(np.quantile(seconds, quantile)) / 60 if seconds else float('nan')


def format_mean(values: Sequence[float], digits: int) -> str:
    """Format the mean over runs, with a 95% Student interval if there are several."""
    if not values or np.isnan(values).any():
        return ''
    interval = f' ± {stats.t.ppf(0.975, len(values) - 1) * stats.sem(values):.{digits}f}' if len(values) > 1 else ''
    return f'{np.mean(values):.{digits}f}{interval}'


def markdown(headings: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    """Format a Markdown table whose cells stay plain text."""
    escaped = ([re.sub(r"([^\w ,.:%'+±-])", r'\\\1', cell) for cell in row] for row in rows)
    heading, *lines = (f'| {" | ".join(line)} |\n' for line in (headings, *escaped))
    return ''.join((heading, '|---' * len(headings), '|\n', *lines))


def logged_losses(experiment: Path) -> list[dict[str, Any]]:
    """Return the losses and accuracies in the logs of BasicSR's script. A resumed run's values replace earlier ones."""
    rows: dict[int, dict[str, Any]] = {}
    for log in sorted(experiment.glob('train_*.log')):
        for text, values in re.findall(r'iter: *([\d,]+), lr.*\] (.*)', log.read_text(encoding='utf-8')):
            iteration = int(text.replace(',', ''))
            rows[iteration] = {'iteration': iteration, **dict(re.findall(r'(\w+): (\S+)', values))}
    return [rows[iteration] for iteration in sorted(rows)]
