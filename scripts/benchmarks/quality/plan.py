"""Reads experiments.yml, in which each table lists its runs as rows of settings."""

from collections.abc import Iterator, Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, NamedTuple

import yaml
from tables import START

PLAN = yaml.safe_load(Path(__file__).with_name('experiments.yml').read_bytes())
# Adam ignores the scale of a loss that outweighs the pixel loss, so only a much lower weight makes such a loss weaker.
SEARCH_FACTORS = (1 / 30, 1 / 3, 1, 3)
SEARCH_SHARE = 5  # a run of the search has a fifth of the iterations
_EMA_SPANS = 5  # a run lasts this many time constants of its EMA, so that 1% of the initial weights remain


@dataclass(frozen=True, kw_only=True)
class Experiment:
    """A row of a table.

    Attributes:
        model: The name of an included model, which is scored without training.
        file: The option file in options/published.
        options: Changes to that file, by dotted key.
        iterations: Replaces the length of the run, together with the decay of its EMA.
        seeds: One run is trained per seed.
        t: An option file that first trains T for the run's frozen loss.
        checkpoints: Iterations to score instead of the last one. The logged losses are then also exported.
        weighted: The dotted keys of the weights that the search varies together.
        factor: The factor of these weights that the search has chosen.
        blend: A row whose frames this row mixes with the starting model's, instead of training.
        psnr_of: The row whose PSNR that mixture must reach.
    """

    model: str | None = None
    file: str = ''
    options: Mapping[str, Any] = field(default_factory=dict)
    iterations: int | None = None
    seeds: Sequence[int] = (0,)
    t: str | None = None
    checkpoints: Sequence[int] = ()
    weighted: Sequence[str] = ()
    factor: float = 1
    blend: str | None = None
    psnr_of: str | None = None

    def options_for(self, seed: int) -> dict[str, Any]:
        """Return the contents of a run's option file. The run is scored afterward, so it has no validation."""
        opt = yaml.safe_load(Path('options/published', self.file).read_bytes()) | {'manual_seed': seed, 'val': None}
        opt['datasets'].pop('val', None)
        if self.iterations:
            opt['train'] |= {'total_iter': self.iterations, 'ema_decay': max(1 - _EMA_SPANS / self.iterations, 0)}
        for key, value in self.options.items():
            section, name = _section_of(opt, key)
            section[name] = deepcopy(value)
        for section, name in (_section_of(opt, key) for key in self.weighted):
            section[name] *= self.factor
        return opt


def _section_of(opt: Any, key: str) -> tuple[Any, str]:
    *parents, name = key.split('.')
    for each in parents:
        opt = opt[each]
    return opt, name


class Table(NamedTuple):
    """The rows that share a starting model and their sets. ``rated`` is the row that raters compare with the others."""

    start: str
    sets: Sequence[str]
    rows: Mapping[str, Experiment]
    rated: str | None = None
    also_rated: Sequence[str] = ()  # included models that raters see beside the rows
    squared_tof: bool = False  # also measure it, for a comparison with the paper

    def only(self, labels: Sequence[str]) -> 'Table':
        """Return the table with some rows, and with those that they are compared with or computed from."""
        needed = {START, *labels, *(x for each in labels for x in (self.rows[each].blend, self.rows[each].psnr_of))}
        return self._replace(rows={label: row for label, row in self.rows.items() if label in needed})

    def for_raters(self) -> 'Table':
        """Return the table with a row for each model in ``also_rated``."""
        return self._replace(rows={**self.rows, **{name: Experiment(model=name) for name in self.also_rated}})

    def search(self) -> 'Table':
        """Return shorter runs of each row with several weights, which are scored on the validation clips."""
        return Table(self.start, ['DAVIS'], {START: self.rows[START], **dict(self._searched())})

    def _searched(self) -> Iterator[tuple[str, Experiment]]:
        for label, row in self.rows.items():
            for factor in SEARCH_FACTORS if row.weighted and row.iterations else ():
                shorter = replace(row, iterations=row.iterations // SEARCH_SHARE, factor=factor, seeds=[0])
                yield f'{label} x {factor:.2g}', shorter


def read_table(name: str) -> Table:
    """Return a table of experiments.yml, with the starting model as its first row."""
    table = deepcopy(PLAN[name])
    shared, rows = table.pop('shared', {}), {START: Experiment(model=table['start'])}
    for label, row in table.pop('rows').items():
        rows[label] = Experiment(**shared | row | {'options': shared.get('options', {}) | row.get('options', {})})
    return Table(**table, rows=rows)
