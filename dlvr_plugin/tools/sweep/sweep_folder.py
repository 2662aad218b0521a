"""Finds, reads and writes ``sweeps/NAME/sweep.json``.

``sweep.json`` lists the sweep's configurations and runs. It does not track progress, which is inferred from each run's
output files.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from dlvr_plugin.core.choices import COLOR_INIT_SCALE
from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.core.filesystem.files import write_atomic
from dlvr_plugin.core.filesystem.regular_files import read_json
from dlvr_plugin.core.names import nearest, why_not_a_folder
from dlvr_plugin.core.program import project_root
from dlvr_plugin.options.yaml_reader import read_file
from dlvr_plugin.runs.evaluation.json_text import format_json
from dlvr_plugin.stored.results import upgrade_sweep
from dlvr_plugin.tools.scoring.evaluation_file import FILE_NAME as METRICS_FILE

FILE_NAME = 'sweep.json'
FORMAT = 1


@dataclass(frozen=True, kw_only=True)
class Run:
    """A single run of a sweep, consisting of training, evaluation, or both."""

    name: str  # also names the run's option file, results folder and evaluation folder
    seed: int  # ``manual_seed`` used for training
    experiment: str  # the run's own name, or the name of the prerequisite run that it evaluates
    needs: tuple[str, ...]  # names of the prerequisite runs that must finish successfully first
    options: Mapping[str, Any]  # training options
    test: Mapping[str, Any] | None = None  # test options for the final checkpoint; None if the run is not evaluated

    @property
    def trains(self) -> bool:
        """Whether the run trains a model, as opposed to only evaluating the checkpoints of another run."""
        return self.experiment == self.name

    @property
    def is_shared(self) -> bool:
        """Whether the run is shared by all seeds."""
        return self.name.endswith('_shared')

    @property
    def seed_label(self) -> str:
        """A label for messages, such as 'seed 0' or 'all seeds'."""
        return 'all seeds' if self.is_shared else f'seed {self.seed}'


@dataclass(frozen=True, kw_only=True)
class Case:
    """A sweep configuration or a prerequisite stage such as pretraining, together with its runs (one per seed)."""

    name: str  # any single line of text
    slug: str  # version of the name used in file names
    runs: Mapping[int, Run]  # keyed by seed; a shared run appears under every seed
    label: str | None = None

    @property
    def title(self) -> str:
        """The text shown in tables, plots and reports: the label if there is one, otherwise the name."""
        return self.label or self.name

    @property
    def distinct_runs(self) -> list[Run]:
        """The runs in seed order. A run that several seeds share is listed once."""
        return list({run.name: run for run in self.runs.values()}.values())


@dataclass(frozen=True, kw_only=True)
class Measure:
    """The evaluation settings of a sweep."""

    metrics: tuple[str, ...]  # metric names accepted by ``dlvr evaluate``
    protocol: Mapping[str, Any] = field(default_factory=dict)  # fields of ``Protocol`` that differ from its defaults
    lpips_weights: str | None = None  # weights file for the LPIPS backbone; None for the published weights
    lpips_random_weights: bool = False  # use random LPIPS weights, for testing
    all_checkpoints: bool = False  # also evaluate every numbered checkpoint
    averaged: bool = True  # evaluate the EMA weights


@dataclass(frozen=True, kw_only=True)
class Sweep:
    """A sweep: its configurations (cases), evaluation settings and output paths."""

    root: Path  # folder that contains ``experiments``, ``results`` and ``sweeps``
    name: str
    seeds: tuple[int, ...]  # in the order of the sweep file
    reference: str  # name of the case that the other cases are compared against
    before: tuple[Case, ...]  # prerequisite runs, in dependency order
    cases: tuple[Case, ...]  # in table order
    measure: Measure  # evaluation settings
    color_init_scale: float = COLOR_INIT_SCALE  # the default of ``LossNetT`` at the sweep's creation, which it keeps
    pins_recipes: bool = False  # whether its runs need ``stored.results.pin_recipes`` to stay comparable
    retired: tuple[Run, ...] = ()  # runs whose cases have been removed from the sweep file

    @property
    def folder(self) -> Path:
        """The sweep folder, ``sweeps/NAME``."""
        return self.root / 'sweeps' / self.name

    @property
    def named_cases(self) -> dict[str, Case]:
        """The cases, keyed by both their names and their labels."""
        return {each: case for case in self.cases for each in (case.name, case.title)}

    def runs(self) -> Iterator[tuple[Case, Run]]:
        """Yield a (case, run) pair for each distinct run, in dependency order."""
        seen: set[str] = set()
        for case in (*self.before, *self.cases):
            for run in case.runs.values():
                if run.name not in seen:
                    seen.add(run.name)
                    yield case, run

    def option_file(self, run: Run) -> Path:
        """Return the path of a run's training option file."""
        return self.folder / 'options' / f'{run.name}.yml'

    def test_file(self, name: str) -> Path:
        """Return the path of the test option file with the given name."""
        return self.folder / 'options' / 'test' / f'{name}.yml'

    def log_file(self, run: Run) -> Path:
        """Return the path of the log file that captures a run's training and evaluation output."""
        return self.folder / 'logs' / f'{run.name}.log'

    def start_file(self, run: Run) -> Path:
        """Return the path of the fingerprints of the weights that a run's training has started from."""
        return self.folder / 'started' / f'{run.experiment}.json'

    def experiment_folder(self, run: Run) -> Path:
        """Return the experiment folder that contains a run's checkpoints."""
        return self.root / 'experiments' / run.experiment

    def tb_folder(self, run: Run) -> Path:
        """Return the path of a run's TensorBoard log folder, which may not exist yet."""
        return self.root / 'tb_logger' / run.experiment

    def metrics_file(self, run: Run, iteration: int | None = None) -> Path:
        """Return the path of the metrics file for a checkpoint. The file may not exist yet.

        If ``iteration`` is None, the final checkpoint is used.
        """
        folder = self.folder / 'measured' / run.name
        return (folder if iteration is None else folder / str(iteration)) / METRICS_FILE

    def measured_iterations(self, run: Run) -> list[int]:
        """Return the iterations of a run's evaluated checkpoints in ascending order."""
        files = (self.folder / 'measured' / run.name).glob(f'*/{METRICS_FILE}')
        return sorted(int(path.parent.name) for path in files if path.parent.name.isdecimal())


def read_sweep(folder: str | Path) -> Sweep:
    """Load a sweep from its folder, ``sweeps/NAME``.

    Raises:
        DataError: If the folder is not a sweep folder, or if ``sweep.json`` is corrupt or has an unsupported format.
    """
    path = Path(folder).resolve() / FILE_NAME
    if not path.exists():
        raise DataError(f'{folder} is not a sweep folder: {path} does not exist. Expected a path like sweeps/NAME.')
    content = read_json(path)
    if not isinstance(content, dict) or content.get('format') != FORMAT:
        raise DataError(f'{path} has an unsupported format: expected sweep metadata version {FORMAT}.')
    try:
        upgrade_sweep(content)
        sweep = _from_json(content, path.parents[2])
    except (KeyError, TypeError, ValueError, AttributeError) as error:
        raise DataError(f'{path} is corrupt: {error!r}.') from error
    all_runs = [*(run for _, run in sweep.runs()), *sweep.retired]
    for name in (sweep.name, *(name for run in all_runs for name in (run.name, run.experiment))):
        if reason := why_not_a_folder(name):
            raise DataError(f'{path} is corrupt: {name!r} is not a valid folder name ({reason}).')
    if sweep.folder != path.parent:
        raise DataError(f'{path} belongs to a sweep named {sweep.name}. Rename {path.parent} to {sweep.folder}.')
    return sweep


def write_sweep(sweep: Sweep) -> None:
    """Save the cases, runs and evaluation settings of a sweep to ``sweep.json``."""
    runs = {run.name: _run_to_json(run) for run in (*(run for _, run in sweep.runs()), *sweep.retired)}
    content = {
        'format': FORMAT,
        'name': sweep.name,
        'seeds': sweep.seeds,
        'reference': sweep.reference,
        'before': [_case_to_json(case) for case in sweep.before],
        'cases': [_case_to_json(case) for case in sweep.cases],
        'measure': vars(sweep.measure),
        'color_init_scale': sweep.color_init_scale,
        'pins_recipes': sweep.pins_recipes,
        'runs': runs,
    }
    sweep.folder.mkdir(parents=True, exist_ok=True)
    write_atomic(sweep.folder / FILE_NAME, format_json(content).encode())


def _case_to_json(case: Case) -> dict[str, Any]:
    runs = {str(seed): run.name for seed, run in case.runs.items()}
    return {'name': case.name, 'label': case.label, 'slug': case.slug, 'runs': runs}


def _run_to_json(run: Run) -> dict[str, Any]:
    return {name: value for name, value in vars(run).items() if name != 'name'}


def _from_json(content: Mapping[str, Any], root: Path) -> Sweep:
    runs = {name: Run(name=name, **{**each, 'needs': tuple(each['needs'])}) for name, each in content['runs'].items()}

    def read_cases(entries: list[dict[str, Any]]) -> tuple[Case, ...]:
        return tuple(
            Case(
                name=str(each['name']),
                label=str(each['label']) if each['label'] else None,
                slug=str(each['slug']),
                runs={int(seed): runs[name] for seed, name in each['runs'].items()},
            )
            for each in entries
        )

    before, cases = read_cases(content['before']), read_cases(content['cases'])
    named = {run.name for case in (*before, *cases) for run in case.runs.values()}
    measure = Measure(**{**content['measure'], 'metrics': tuple(content['measure']['metrics'])})
    return Sweep(
        root=root,
        name=str(content['name']),
        seeds=tuple(int(seed) for seed in content['seeds']),
        reference=str(content['reference']),
        before=before,
        cases=cases,
        measure=measure,
        color_init_scale=float(content['color_init_scale']),
        pins_recipes=bool(content['pins_recipes']),
        retired=tuple(run for name, run in runs.items() if name not in named),
    )


def find_sweep(text: str) -> Sweep:
    """Load an existing sweep given its folder (``sweeps/NAME``), its sweep file, or its name."""
    path = Path(text)
    if path.is_dir() and (path / FILE_NAME).exists():
        return read_sweep(path)
    if not path.is_file():
        return _read_named(text)
    if path.name == FILE_NAME:
        return read_sweep(path.parent)
    name = read_file(path).value.get('name')
    if not isinstance(name, str):
        raise DataError(
            f'{path} is not a sweep file: the "name" key is missing. Pass the same file as for dlvr sweep run.'
        )
    return _read_named(name)


def check_case(sweep: Sweep, name: str, argument: str) -> str:
    """Return the title of the case with the given name or label, or raise InvalidValueError if there is none."""
    cases = sweep.named_cases
    if name not in cases:
        raise InvalidValueError(
            f'{argument}: sweep {sweep.name} has no case {name!r}. Available cases: '
            f'{", ".join(repr(case.title) for case in sweep.cases)}.{nearest(name, cases)}'
        )
    return cases[name].title


def _read_named(name: str) -> Sweep:
    sweeps = project_root() / 'sweeps'
    folder = sweeps / name
    if why_not_a_folder(name) or not (folder / FILE_NAME).exists():
        known = [path.parent.name for path in sorted(sweeps.glob(f'*/{FILE_NAME}'))]
        available = f'Sweeps in {sweeps}: {", ".join(known)}.{nearest(name, known)}'
        raise DataError(
            f'Sweep {name!r} does not exist. {available if known else f"No sweeps were found in {sweeps}."} '
            'Pass a sweep folder (sweeps/NAME), a sweep file or a sweep name. To start a new sweep, use '
            'dlvr sweep run FILE.'
        )
    return read_sweep(folder)
