"""Schema and parser for sweep files."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Any, Literal

from dlvr_plugin.core.declarations import NOT_EMPTY, NOT_NEGATIVE, FolderName
from dlvr_plugin.core.typed_values import annotated, list_of, one_of
from dlvr_plugin.metrics import METRICS
from dlvr_plugin.options.sections import TEXT, Option, Section, section, section_of
from dlvr_plugin.options.yaml_reader import Document, Problem, force, read_file, value_at
from dlvr_plugin.runs.checks.option_values import refuse
from dlvr_plugin.runs.evaluation.protocol import Protocol

MOST_RUNS = 10_000  # the options of all runs are held in memory, and are checked before the first run starts

_ANY_NAME = r'(?s).+'
_CHANGES = section(Section({}, is_open=True), 'option overrides, with dotted or nested keys', or_nothing=True)


@dataclass(frozen=True)
class SweepFile:
    """The parsed and type-checked contents of a sweep file."""

    document: Document  # includes the source location of each key
    value: dict[str, Any]  # validated values; omitted optional sections are empty dicts


def read_sweep_file(path: Path, forced: Sequence[str] = ()) -> SweepFile:
    """Read a sweep file and apply ``section:key=value`` overrides from ``--force_yml``.

    Raises:
        OptionsError: If the file cannot be read, or if it has unknown keys, missing keys or values of the wrong type.
            The message lists every problem with its line number.
    """
    document = read_file(path)
    force(document, list(forced))
    problems: list[Problem] = []
    value = _section().check(document.value, (), problems)
    if not problems:
        problems = _find_excess(value) or _find_contradictions(value)
    refuse(document, problems)
    for name in ('before', 'options', 'cases', 'axes'):
        value[name] = value.get(name) or {}
    for group in ('before', 'cases'):
        value[group] = {str(name): each or {} for name, each in value[group].items()}
    return SweepFile(document, value)


def _section() -> Section:
    before = Section(
        {
            'base': Option(TEXT, 'training option file', is_required=True),
            'seeds': Option(Literal['each', 'shared'], 'train once per seed (each) or once for all seeds (shared)'),
            'options': _CHANGES,
        }
    )
    case = Section(
        {
            'label': Option(TEXT, 'text that tables, plots and reports show instead of the name of the case'),
            'base': Option(TEXT, 'training option file for this case, if different from the default'),
            'options': _CHANGES,
            'result_of': Option(TEXT, 'prerequisite run to evaluate instead of training a new model'),
            'test': Option(TEXT, 'test option file for this case, if different from the default'),
        }
    )
    axis = Option(Annotated[list[Any], NOT_EMPTY] | Mapping, section=Section({}, {_ANY_NAME: _CHANGES}))
    seeds = Annotated[list[Annotated[int, NOT_NEGATIVE]], NOT_EMPTY]
    return Section(
        {
            'name': Option(FolderName, 'sweep name, also used as its folder name', is_required=True),
            'base': Option(TEXT, 'training option file that the cases are based on', is_required=True),
            'seeds': Option(seeds, 'values of manual_seed to train each case with', is_required=True),
            'reference': Option(TEXT, 'name of the baseline case that the other cases are compared against'),
            'before': _named(section(before), 'prerequisite runs, such as pretraining, that the cases depend on'),
            'options': _CHANGES,
            'cases': _named(section(case, or_nothing=True), 'named cases'),
            'axes': _named(axis, 'options to vary in a grid search'),
            'measure': section(_measure(), 'evaluation settings', is_required=True),
        }
    )


def _named(each: Option, doc: str) -> Option:
    """Return a schema for a mapping with arbitrary keys, where every value must match the schema ``each``."""
    return section(Section({}, {_ANY_NAME: each}), doc, or_nothing=True)


def _measure() -> Section:
    measurable = one_of(name for name, spec in METRICS.items() if not spec.needs_input)
    return Section(
        {
            'test': Option(TEXT, 'test option file', is_required=True),
            'options': _CHANGES,
            'metrics': Option(annotated(list_of(measurable), NOT_EMPTY), 'metrics to compute', is_required=True),
            'protocol': section(section_of(Protocol), 'overrides of the default evaluation protocol', or_nothing=True),
            'lpips_weights': Option(TEXT | None, 'weights file for the LPIPS backbone'),
            'checkpoints': Option(Literal['last', 'all'], 'checkpoints to evaluate'),
        }
    )


def _find_excess(value: dict[str, Any]) -> list[Problem]:
    """Return an error if the sweep has too many runs, without expanding its grid."""
    points = math.prod(len(values) for values in (value.get('axes') or {}).values())
    cases = sum(1 if 'result_of' in (case or {}) else points for case in (value.get('cases') or {'': {}}).values())
    runs = max(cases, points) * len(value['seeds'])
    if runs <= MOST_RUNS:
        return []
    count = f'{runs:,}' if runs < 10**15 else f'about 1e{math.log10(runs):.0f}'
    message = (
        f'results in {count} runs (cases x grid points x seeds), but the limit is {MOST_RUNS:,}. Use fewer values, or '
        'split the sweep into several files.'
    )
    return [Problem(('axes' if points > 1 else 'seeds',), message)]


def _find_contradictions(value: dict[str, Any]) -> list[Problem]:
    """Return errors for duplicate, missing or conflicting settings that the type checks do not catch."""
    problems: list[Problem] = []
    for key in (('seeds',), ('measure', 'metrics')):
        entries = value_at(value, key)
        twice = next((each for each in entries if entries.count(each) > 1), None)
        if twice is not None:
            problems.append(Problem(key, f'contains {twice} more than once.'))
    if not value.get('cases') and not value.get('axes'):
        problems.append(Problem(('cases',), 'is missing. A sweep must define cases, axes, or both.', True))
    for group in ('before', 'cases'):
        names = [str(name) for name in value.get(group) or {}]
        for name in {each for each in names if names.count(each) > 1}:
            problems.append(Problem((group, name), f'{group} has more than one entry named {name}.'))
    for name, case in (value.get('cases') or {}).items():
        others = [key for key in ('base', 'options') if key in (case or {})]
        if others and 'result_of' in case:
            message = 'has no effect when result_of is set, because no model is trained. Remove one of the two keys.'
            problems.append(Problem(('cases', name, others[0]), message))
    return problems
