"""The arguments, checkpoints, training times and tables that the comparison scripts share."""

import argparse
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import numpy as np
from scipy import stats

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.regular_files import hash_file
from dlvr_plugin.options.arguments import split_named_path


def comparison_parser(description: str) -> argparse.ArgumentParser:
    """Return a parser for the methods to compare, the output folder and the weights of the metrics."""
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_methods(parser, 'a checkpoint or an experiment folder')
    parser.add_argument('--opt', type=Path, help='option file with the network_g and imports of the checkpoints')
    parser.add_argument('--lpips-weights', type=Path, help="AlexNet weights (default: download torchvision's)")
    parser.add_argument('--vgg-weights', type=Path, help="VGG16 weights (default: download torchvision's)")
    return parser


def add_methods(parser: argparse.ArgumentParser, kind: str) -> None:
    """Add the methods to compare, each a path of the given kind, and the output folder."""
    text = f'{kind}; repeat a name for several seeds'
    parser.add_argument('methods', nargs='+', type=_named_path, metavar='NAME=PATH', help=text)
    parser.add_argument('--out', type=Path, required=True, help='output folder')


def _named_path(text: str) -> tuple[str, Path]:
    name, path = split_named_path(text)
    if not name or not path:
        raise argparse.ArgumentTypeError(f'expected NAME=PATH, got {text}.')
    return name, Path(path)


def hash_settings(*files: Path | None) -> bytes:
    """Return the part of a cache key that identifies optional files, such as the weights of a metric, by content."""
    return repr([file and hash_file(file) for file in files]).encode()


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


def paired_change(values: Sequence[float], reference: Sequence[float]) -> str:
    """Format the relative change of the mean, with a 95% bootstrap interval over the paired images."""

    def change(new: np.ndarray, old: np.ndarray) -> np.ndarray:
        return 100 * (new.mean(-1) / old.mean(-1) - 1)

    samples = np.array([values, reference])
    draws = samples[:, np.random.default_rng(0).integers(0, len(values), (10_000, len(values)))]
    low, high = np.quantile(change(*draws), (0.025, 0.975))
    return f'{change(*samples):+.1f}% ({low:+.1f} to {high:+.1f})'


def format_mean(values: Sequence[float], digits: int) -> str:
    """Format the mean over runs, with a 95% Student interval if there are several."""
    if not values or np.isnan(values).any():
        return ''
    interval = f' ± {stats.t.ppf(0.975, len(values) - 1) * stats.sem(values):.{digits}f}' if len(values) > 1 else ''
    return f'{np.mean(values):.{digits}f}{interval}'


def markdown(headings: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    """Format a Markdown table whose cells stay plain text."""
    escaped = ([re.sub(r"([^\w ,.'+±-])", r'\\\1', cell) for cell in row] for row in rows)
    heading, *lines = (f'| {" | ".join(line)} |\n' for line in (headings, *escaped))
    return ''.join((heading, '|---' * len(headings), '|\n', *lines))


def markdown_table(methods: Mapping[str, Sequence[Mapping[str, float]]], decimals: Mapping[str, int]) -> str:
    """Format the mean scores of each method's runs."""
    rows = [
        [method, str(len(runs)), *(format_mean([run[key] for run in runs], digits) for key, digits in decimals.items())]
        for method, runs in methods.items()
    ]
    return markdown(['Method', 'Runs', *decimals], rows)


def logged_losses(experiment: Path) -> list[dict[str, Any]]:
    """Return the losses and accuracies in the logs of BasicSR's script. A resumed run's values replace earlier ones."""
    rows: dict[int, dict[str, Any]] = {}
    for log in sorted(experiment.glob('train_*.log')):
        for text, values in re.findall(r'iter: *([\d,]+), lr.*\] (.*)', log.read_text(encoding='utf-8')):
            iteration = int(text.replace(',', ''))
            rows[iteration] = {'iteration': iteration, **dict(re.findall(r'(\w+): (\S+)', values))}
    return [rows[iteration] for iteration in sorted(rows)]
