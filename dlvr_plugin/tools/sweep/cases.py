"""Expands a sweep file into cases and runs, and tracks the file and line of each option."""

import copy
import itertools
import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from dlvr_plugin.core.choices import COLOR_INIT_SCALE
from dlvr_plugin.core.mistakes import is_allowed, with_opt_out
from dlvr_plugin.core.names import nearest
from dlvr_plugin.core.typed_values import as_yaml
from dlvr_plugin.data.clips.clip_folders import log_once
from dlvr_plugin.options.yaml_reader import Document, KeyPath, OptionsError, dotted, read_file, value_at
from dlvr_plugin.stored.results import pin_recipes
from dlvr_plugin.tools.scoring.evaluation_file import GROUND_TRUTH
from dlvr_plugin.tools.scoring.parts import digest_of
from dlvr_plugin.tools.sweep.sweep_file import SweepFile
from dlvr_plugin.tools.sweep.sweep_folder import FILE_NAME, Case, Measure, Run, Sweep, read_sweep

_LONGEST = 60
_RUN_BEFORE = re.compile(r'\{([^{}:]+)\}')  # does not match frame name templates such as ``{}`` and ``{:08d}``
_LONGEST_NAME = 120
_COLOR = ('network_t', 'color_init_scale')
Changes = tuple[KeyPath, KeyPath]
"""An override: the option key to set, or () for a mapping of overrides, and the key of its value in the sweep file."""


def choose_slugs(names: Sequence[str], recorded: Sweep | None = None) -> dict[str, str]:
    """Return a file name for each case name that is unique even on case-insensitive file systems.

    Colliding names get a hash. The cases of the ``recorded`` sweep keep their folders if others are added or removed.

    >>> choose_slugs(['w/o T', 'Ours+', 'Ours'])
    {'w/o T': 'w-o-T', 'Ours+': 'Ours-f8dee0f715', 'Ours': 'Ours'}
    """
    # 'debug' in a run's name would enable BasicSR's debug mode.
    plain = {name: re.sub(r'[^\w.]+', '-', name)[:_LONGEST].strip('-.').replace('debug', 'Debug') for name in names}
    known = (*recorded.before, *recorded.cases) if recorded else ()
    slugs = {case.name: case.slug for case in known if case.name in plain}
    retired = {run.name[len(recorded.name) + 1 :].rpartition('_')[0] for run in recorded.retired} if recorded else ()
    counts, taken = Counter(map(str.casefold, plain.values())), {'', *map(str.casefold, slugs.values())}
    for name, slug in plain.items():
        hashed = f'{slug}-{digest_of(name)[:10]}'.lstrip('-')
        is_free = slug.casefold() not in taken and (slug == name or counts[slug.casefold()] == 1 or slug in retired)
        taken.add(slugs.setdefault(name, slug if is_free and hashed not in retired else hashed).casefold())
    return slugs


class ChangedOptions:
    """A copy of the base options with sweep overrides applied.

    Args:
        base: The parsed base option file. It is copied, not modified.
        name: Display name to use in error messages.
        folders: Mapping from prerequisite run names to experiment folders, used to expand ``{NAME}`` placeholders.
        seed: Value of the ``{seed}`` placeholder. A prerequisite run named "seed" takes precedence.

    Attributes:
        document: The merged options, including the file and line where each key was last set.
        awaited: A ``(key, run_name)`` pair for each option that refers to the output of a prerequisite run.
    """

    def __init__(self, base: Document, name: str, folders: Mapping[str, str], seed: int | None = None) -> None:
        self.document = Document(name, copy.deepcopy(base.value), dict(base.places), anchors=base.anchors)
        self.awaited: list[tuple[KeyPath, str]] = []
        self._folders, self._seed = folders, seed

    @property
    def needs(self) -> list[str]:
        """Names of the earlier runs, such as pretraining, whose outputs these options depend on."""
        return list(dict.fromkeys(name for _, name in self.awaited))

    def find(self, key: KeyPath) -> Any:
        """Return the value at a key path, or None if it is missing."""
        return value_at(self.document.value, key)

    def set(self, key: KeyPath, value: Any, place: str) -> None:
        """Set a single option. See ``Document.set``."""
        self.document.set(key, value, place)
        self.awaited = [each for each in self.awaited if each[0][: len(key)] != key]

    def remove(self, key: KeyPath) -> None:
        """Remove an option if it is present."""
        section = self.find(key[:-1])
        if isinstance(section, dict):
            section.pop(key[-1], None)

    def apply(self, changes: Mapping[Any, Any] | None, source: Document, where: KeyPath, into: KeyPath = ()) -> None:
        """Recursively merge overrides into the options.

        If an override changes the ``type`` of a nested mapping, the whole mapping is replaced instead of merged.

        Args:
            changes: Overrides with nested or dotted keys.
            source: The parsed sweep file, used for error reporting.
            where: Key path of ``changes`` in the sweep file.
            into: Key path of the options to merge into. Defaults to the top level.
        """
        for name, value in (changes or {}).items():
            at, key = (*where, name), (*into, *str(name).split('.'))
            if not all(key):
                raise OptionsError(f'{source.place(at)}: {dotted(at)}: {name!r} is not a valid option key.')
            old = self.find(key)
            if (
                isinstance(value, dict)
                and isinstance(old, dict)
                and value.get('type', old.get('type')) == old.get('type')
            ):
                self.apply(value, source, at, key)
            else:
                self.assign(key, value, source, at)

    def assign(self, key: KeyPath, value: Any, source: Document, at: KeyPath) -> None:
        """Set an option to a value from the sweep file, expanding ``{NAME}`` and ``{seed}`` placeholders."""
        awaited: list[tuple[KeyPath, str]] = []
        self.set(key, self._fill(value, source, at, key, awaited), source.place(at))
        self.awaited += awaited

    def _fill(self, value: Any, source: Document, at: KeyPath, key: KeyPath, awaited: list[tuple[KeyPath, str]]) -> Any:
        """Return a copy of a value with its ``{NAME}`` and ``{seed}`` placeholders expanded."""
        if isinstance(value, dict):
            return {name: self._fill(each, source, (*at, name), (*key, name), awaited) for name, each in value.items()}
        if isinstance(value, list):
            entries = enumerate(value)
            return [self._fill(each, source, (*at, index), (*key, index), awaited) for index, each in entries]
        if not isinstance(value, str):
            return value

        def folder_of(match: re.Match[str]) -> str:
            name = match[1]
            if name not in self._folders:
                if name == 'seed' and self._seed is not None:
                    return str(self._seed)
                known = f' Available runs: {", ".join(self._folders) or "none"}.'
                hint = nearest(name, self._folders) or known
                raise OptionsError(
                    f"{source.place(at)}: {dotted(at)}: {match[0]} does not refer to an earlier run in the 'before' "
                    f'section.{hint}'
                )
            awaited.append((key, name))
            return self._folders[name]

        return _RUN_BEFORE.sub(folder_of, value)


@dataclass(frozen=True)
class PlannedRun:
    """A sweep run and its training and test options. Each option keeps its file and line for error reporting."""

    run: Run
    case: str  # case name
    training: ChangedOptions | None  # training options; None if the run only evaluates a prerequisite run
    test: ChangedOptions | None  # test options; None if the run is not evaluated


@dataclass
class Plan:
    """A parsed sweep file, together with the configurations and training runs generated from it."""

    file: SweepFile
    sweep: Sweep
    runs: dict[str, PlannedRun] = field(default_factory=dict)  # in dependency order


@dataclass(frozen=True)
class _CaseSource:
    """The definition of a sweep configuration: a base option file and an ordered list of overrides."""

    name: str
    base: str
    changes: tuple[Changes, ...]
    test: str
    result_of: str | None = None
    label: str | None = None


def make_plan(file: SweepFile, root: Path, *, lpips_random_weights: bool = False) -> Plan:
    """Expand a sweep file into configurations (cases) and runs, with their output folders under ``root``.

    Raises:
        OptionsError: If a base file cannot be read, two cases have the same name, or an override cannot be applied.
    """
    return _Planner(file, root, lpips_random_weights).plan()


class _Planner:
    def __init__(self, file: SweepFile, root: Path, lpips_random_weights: bool) -> None:
        self._file, self._root, self._value = file, root.resolve(), file.value
        self._name: str = self._value['name']
        self._seeds: list[int] = self._value['seeds']
        self._bases: dict[str, Document] = {}
        folder = self._root / 'sweeps' / self._name
        self._recorded = read_sweep(folder) if (folder / FILE_NAME).exists() else None
        self._color = self._recorded.color_init_scale if self._recorded else COLOR_INIT_SCALE
        self._pins_recipes = self._recorded is not None and self._recorded.pins_recipes
        self._recorded_runs = {run.name for _, run in self._recorded.runs()} if self._recorded else set()
        self._slugs: dict[str, str] = {}
        self._before: dict[str, Case] = {}
        self._runs: dict[str, PlannedRun] = {}
        measure = self._value['measure']
        self._measure = Measure(
            metrics=tuple(measure['metrics']),
            protocol=measure.get('protocol') or {},
            lpips_weights=measure.get('lpips_weights'),
            lpips_random_weights=lpips_random_weights,
            all_checkpoints=measure.get('checkpoints') == 'all',
        )

    def plan(self) -> Plan:
        self._reject_debug_name(self._name, ('name',))
        sources = list(self._sources())
        self._choose_slugs([*self._value['before'], *(source.name for source in sources)])
        for name in self._value['before']:
            self._before[name] = self._plan_before(name)
        cases = [replace(self._plan_case(source), label=source.label) for source in sources]
        names = [case.name for case in cases]
        uses = Counter(text for case in cases for text in {case.name, case.title})
        for case in cases:
            if case.label and uses[case.label] > 1:
                raise self._error(('cases',), f'the label {case.label!r} is also the name or label of another case.')
        reference = self._value.get('reference') or names[0]
        if reference not in names:
            hint = nearest(reference, names) or f' Available cases: {", ".join(map(repr, names))}.'
            raise self._error(('reference',), f'unknown case {reference!r}.{hint}')
        sweep = Sweep(
            root=self._root,
            name=self._name,
            seeds=tuple(self._seeds),
            reference=reference,
            before=tuple(self._before.values()),
            cases=tuple(cases),
            measure=self._measure,
            color_init_scale=self._color,
            pins_recipes=self._pins_recipes,
        )
        return Plan(self._file, sweep, self._runs)

    def _error(self, key: KeyPath, message: str) -> OptionsError:
        return OptionsError(f'{self._file.document.place(key)}: {".".join(map(str, key))}: {message}')

    def _reject_debug_name(self, name: str, key: KeyPath) -> None:
        if 'debug' in name:
            raise self._error(
                key,
                "the name must not contain 'debug', which enables BasicSR's debug mode with very frequent validation "
                'and checkpointing. Choose another name.',
            )

    def _check_name(self, name: str, key: KeyPath) -> None:
        is_long = len(name) > _LONGEST_NAME and key != ('axes',)  # the names in a grid are generated
        if not name.strip() or not name.isprintable() or is_long or name == GROUND_TRUTH:
            raise self._error(
                key,
                f'invalid case name {name!r}. Names must be non-empty, printable and at most {_LONGEST_NAME} '
                f'characters long. The name {GROUND_TRUTH} is reserved for the ground truth.',
            )

    def _key_of(self, name: str) -> KeyPath:
        return next(((group, name) for group in ('cases', 'before') if name in self._value[group]), ('axes',))

    def _choose_slugs(self, names: list[str]) -> None:
        for name, count in Counter(names).items():
            self._check_name(name, self._key_of(name))
            if count > 1:
                raise self._error(self._key_of(name), f'the name {name!r} is used twice. Rename or remove one of them.')
        self._slugs = choose_slugs(names, self._recorded)

    def _base(self, path: str, key: KeyPath) -> Document:
        """Load and cache a base option file. If loading fails, report the error at ``key`` in the sweep file."""
        if path not in self._bases:
            try:
                self._bases[path] = read_file(path)
            except OptionsError as error:
                raise self._error(key, str(error)) from error
        return self._bases[path]

    def _plan_before(self, name: str) -> Case:
        section, key = self._value['before'][name], ('before', name)
        slug = self._slugs[name]
        changes: tuple[Changes, ...] = (((), (*key, 'options')),)
        if section.get('seeds', 'each') == 'each':
            runs = {
                seed: self._plan_run(name, f'{slug}_seed{seed}', seed, section['base'], changes) for seed in self._seeds
            }
            return Case(name=name, slug=slug, runs=runs)
        shared = {each: case for each, case in self._before.items() if len(case.distinct_runs) == 1}
        run = self._plan_run(name, f'{slug}_shared', self._seeds[0], section['base'], changes, shared)
        return Case(name=name, slug=slug, runs=dict.fromkeys(self._seeds, run))

    def _plan_run(
        self,
        case: str,
        suffix: str,
        seed: int,
        base: str,
        changes: tuple[Changes, ...],
        before: Mapping[str, Case] | None = None,
        test: str | None = None,
    ) -> Run:
        """Create the training run for one configuration and seed, and add it to the sweep's list of runs."""
        before, document = self._before if before is None else before, self._file.document
        folders = {name: f'experiments/{each.runs[seed].name}' for name, each in before.items()}
        key = ('before' if test is None else 'cases', case, 'base')
        training = ChangedOptions(
            self._base(base, key if self._at(key) else ('base',)), f'{document.name}, {case!r}', folders, seed
        )
        name, ignored = f'{self._name}_{suffix}', None
        for into, at in changes:
            value = self._at(at)
            if into:
                training.assign(into, value, document, at)
            else:
                training.apply(value, document, at)
            given = value if into == ('manual_seed',) else None if into else (value or {}).get('manual_seed')
            if given not in (None, seed, '{seed}'):
                ignored = self._error(at, f'manual_seed: {as_yaml(given)} has no effect. List it under seeds instead.')
        if ignored and not is_allowed(training.document.value, 'ignored_options'):
            if name not in self._recorded_runs:  # a sweep that has started must be able to finish
                raise OptionsError(f'{with_opt_out(str(ignored), "ignored_options")} It belongs in the base file.')
            log_once(str(ignored))
        if training.find(('network_t', 'type')) == 'LossNetT' and training.find(_COLOR) is None:
            training.set(_COLOR, self._color, document.place(('name',)))
        if self._pins_recipes:
            pin_recipes(training.document.value)
        training.set(('manual_seed',), seed, document.place(('seeds', self._seeds.index(seed))))
        training.set(('name',), name, document.place(('name',)))
        needs = tuple(before[each].runs[seed].name for each in training.needs)
        changed_test = self._plan_test(test, case, name, name, training) if test else None
        run = Run(
            name=name,
            seed=seed,
            experiment=name,
            needs=needs,
            options=training.document.value,
            test=changed_test.document.value if changed_test else None,
        )
        self._runs[name] = PlannedRun(run, case, training, changed_test)
        return run

    def _plan_test(self, test: str, case: str, name: str, experiment: str, training: ChangedOptions) -> ChangedOptions:
        """Return the test options for evaluating the latest generator checkpoint of an experiment."""
        document = self._file.document
        changed = ChangedOptions(self._base(test, ('measure', 'test')), f'{document.name}, test of {case!r}', {})
        changed.apply(self._value['measure'].get('options'), document, ('measure', 'options'))
        place = document.place(('measure', 'test'))
        changed.set(('name',), name, place)
        changed.set(('path', 'pretrain_network_g'), f'experiments/{experiment}/models/net_g_latest.pth', place)
        changed.awaited.append((('path', 'pretrain_network_g'), case))
        changed.set(('network_g',), training.find(('network_g',)), place)
        changed.set(('val', 'save_img'), True, place)
        changed.remove(('val', 'metrics'))  # metrics are computed later from the saved frames, as in dlvr evaluate
        return changed

    def _at(self, key: KeyPath) -> Any:
        value: Any = self._value
        for part in key:
            value = value[int(part)] if isinstance(value, list) else (value or {}).get(part)
        return value

    def _plan_case(self, source: _CaseSource) -> Case:
        key, slug = self._key_of(source.name), self._slugs[source.name]
        if source.result_of is None:
            runs = {
                seed: self._plan_run(
                    source.name, f'{slug}_seed{seed}', seed, source.base, source.changes, test=source.test
                )
                for seed in self._seeds
            }
            return Case(name=source.name, slug=slug, runs=runs)
        if source.result_of not in self._before:
            known = ', '.join(self._before) or 'none'
            hint = nearest(source.result_of, self._before) or f' Runs defined there: {known}.'
            raise self._error((*key, 'result_of'), f"{source.result_of} is not defined in the 'before' section.{hint}")
        before = self._before[source.result_of].runs
        is_shared = len(self._before[source.result_of].distinct_runs) == 1
        results = {
            run.name: self._plan_result(source, f'{slug}_shared' if is_shared else f'{slug}_seed{seed}', run)
            for seed, run in before.items()
        }
        return Case(name=source.name, slug=slug, runs={seed: results[run.name] for seed, run in before.items()})

    def _plan_result(self, source: _CaseSource, suffix: str, before: Run) -> Run:
        name = f'{self._name}_{suffix}'
        training = self._runs[before.name].training
        assert training is not None
        test = self._plan_test(source.test, source.name, name, before.name, training)
        run = Run(
            name=name,
            seed=before.seed,
            experiment=before.name,
            needs=(before.name,),
            options=before.options,
            test=test.document.value,
        )
        self._runs[name] = PlannedRun(run, source.name, None, test)
        return run

    def _sources(self) -> Iterator[_CaseSource]:
        """Yield one configuration for each combination of a ``cases`` entry and the grid search values in ``axes``."""
        cases, axes = self._value['cases'], self._value['axes']
        general: tuple[Changes, ...] = (((), ('options',)),)
        points = list(itertools.product(*(list(self._points(axis, values)) for axis, values in axes.items())))
        for name, case in (cases or {'': {}}).items():
            base, test = case.get('base', self._value['base']), case.get('test', self._value['measure']['test'])
            own: tuple[Changes, ...] = (*general, ((), ('cases', name, 'options'))) if name else general
            if (label := case.get('label')) is not None:
                self._check_name(label, ('cases', name, 'label'))
            if case.get('result_of') is not None:
                yield _CaseSource(name, base, (), test, case['result_of'], label)
                continue
            for point in points:
                values, changes = [value for value, _ in point], (*own, *(change for _, change in point))
                full_name = ', '.join([name, *values] if name else values)
                yield _CaseSource(full_name, base, changes, test, label=label and ', '.join([label, *values]))

    def _points(self, axis: Any, values: Any) -> Iterator[tuple[str, Changes]]:
        if isinstance(values, dict):
            for name in values:
                yield str(name), ((), ('axes', axis, name))
            return
        key = tuple(str(axis).split('.'))
        last_parts = [str(each).rpartition('.')[2] for each in self._value['axes']]
        label = key[-1] if last_parts.count(key[-1]) == 1 else str(axis)
        for index, value in enumerate(values):
            yield f'{label}={as_yaml(value)}', (key, ('axes', axis, index))
