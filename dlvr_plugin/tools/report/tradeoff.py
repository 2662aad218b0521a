"""Parses ``NAME@ITER`` and ``METHOD:REFERENCE``, and summarizes how a method compares with its reference."""

import math
import re
from collections.abc import Iterable
from typing import NamedTuple

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.metrics import METRICS
from dlvr_plugin.metrics.spec import Aspect
from dlvr_plugin.tools.report.table_formats import describe_infinite, format_value
from dlvr_plugin.tools.scoring.evaluation_file import Evaluation, MetricEntry

_ASPECTS: dict[Aspect, str] = {
    'perception': 'perceptual quality',
    'distortion': 'pixel fidelity',
    'motion': 'motion fidelity',
    'consistency': 'consistency with the input',
    'sharpness': 'sharpness',
    'steadiness': 'temporal stability',
}


# Utilities for parsing checkpoint labels of the form NAME@ITER.
# NAME is the name of a training run. ITER is the training iteration or, in a sweep, a hyperparameter value.


class Checkpoint(NamedTuple):
    """The run name and training iteration parsed from a ``NAME@ITER`` label."""

    run: str
    iteration: float | None  # can be fractional if a sweep names its configurations after loss weights


def parse_checkpoint(name: str) -> Checkpoint:
    """Split ``NAME@ITER`` into a run name and an iteration. For any other name, the iteration is None."""
    match = re.fullmatch(r'(.+)@(\d*\.?\d+(?:e[-+]?\d{1,2})?)', name)
    if match is None:
        return Checkpoint(name, None)
    return Checkpoint(match[1], int(match[2]) if match[2].isdigit() else float(match[2]))


def second_metrics() -> list[str]:
    """Return the candidate metrics for the tradeoff plot: perceptual metrics first, then motion metrics."""
    return [name for aspect in ('perception', 'motion') for name in METRICS if METRICS[name].aspect == aspect]


class Pair(NamedTuple):
    """A method and the reference method it is compared with."""

    method: str
    reference: str


def parse_pair(text: str, evaluation: Evaluation) -> Pair:
    """Parse ``METHOD:REFERENCE`` into two method names from the evaluation. The names may contain colons.

    Raises:
        InvalidValueError: If the text does not name two different methods.
    """
    methods = evaluation['methods']
    parts = text.split(':')
    for cut in range(1, len(parts)):
        pair = Pair(':'.join(parts[:cut]).strip(), ':'.join(parts[cut:]).strip())
        if pair.method in methods and pair.reference in methods and pair.method != pair.reference:
            return pair
    raise InvalidValueError(
        f'Expected METHOD:REFERENCE with two different method names, got {text!r}. '
        f'Available methods: {", ".join(methods)}.'
    )


def list_findings(evaluation: Evaluation, pairs: Iterable[Pair]) -> list[str]:
    """Build the summary shown at the top of the HTML report, as a list of sentences.

    The summary has one comparison per method pair, followed by notes on any excluded frames and skipped metrics.
    """
    findings = [describe_tradeoff(evaluation, pair) for pair in pairs] + describe_infinite(evaluation)
    if missing := evaluation['protocol'].get('not_measured'):
        findings.append(f'Not measured: {missing}')
    return findings


def describe_tradeoff(evaluation: Evaluation, pair: Pair) -> str:
    """Summarize in one sentence how a method compares with its baseline on each metric.

    Metrics keep their evaluation order and are grouped by category, such as perceptual quality or pixel fidelity. Each
    category is reported as 'better', 'worse' or, if its metrics disagree, 'mixed'.

    Metrics whose means are NaN or equal after rounding are omitted. Built-in lower-is-better metrics are also omitted
    if both means are zero or negative, which indicates that neither method produces the artifact being measured.
    """
    better: dict[str, list[str]] = {}
    worse: dict[str, list[str]] = {}
    means, reference_means = (evaluation['methods'][name]['mean'] for name in pair)
    for name, metric in evaluation['metrics'].items():
        texts = [format_value(mean[name], metric['decimals']) for mean in (reference_means, means)]
        is_lower_better = metric['direction'] == 'lower'
        is_faultless = name in METRICS and is_lower_better and max(means[name], reference_means[name]) <= 0
        if texts[0] != texts[1] and '-' not in texts and not is_faultless:
            is_better = (means[name] < reference_means[name]) == is_lower_better
            aspect = _ASPECTS[METRICS[name].aspect] if name in METRICS else metric['label']
            change = _describe_change(metric, texts, means[name], reference_means[name])
            (better if is_better else worse).setdefault(aspect, []).append(change)
    # If the metrics for an aspect disagree, the aspect is neither better nor worse.
    mixed = {aspect: [*better.pop(aspect), *worse.pop(aspect)] for aspect in list(better) if aspect in worse}
    words = (('better', better), ('worse', worse), ('mixed', mixed))
    found = ', '.join(_list(word, changes) for word, changes in words if changes)
    return f'{pair.method} vs. {pair.reference}: {found or "equal on all metrics"}.'


def _describe_change(metric: MetricEntry, texts: list[str], mean: float, reference: float) -> str:
    """Format the change in a metric, e.g., 'LPIPS 0.437 → 0.302, -30.9%'.

    The relative change is only included for unitless metrics.
    """
    change = f'{metric["label"]} {texts[0]} → {texts[1]}'
    if metric['unit']:
        return f'{change} {metric["unit"]}'
    if reference <= 0 or not math.isfinite(mean) or not math.isfinite(reference):
        return change
    return f'{change}, {100 * (mean / reference - 1):+.1f}%'


def _list(word: str, changes: dict[str, list[str]]) -> str:
    """Join metric changes into a phrase such as 'better in pixel fidelity (...) and in sharpness (...)'."""
    return f'{word} in ' + ' and in '.join(f'{aspect} ({"; ".join(parts)})' for aspect, parts in changes.items())
