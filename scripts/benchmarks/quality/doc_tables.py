"""Selects the rows and columns of the stored results that the README and the docs show."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from statistics import fmean

from replication_tables import PAPER, absolute_table, full_run_table, study_table
from runs import format_mean, markdown
from tables import COLUMNS, RATERS, Row, grouped, rating_table, read_csv, score_table
from tasks import BLENDED, PREVIOUS, START, VALIDATION

RESULTS = Path(__file__).with_name('results')
_MAIN_SCORES = ('lpips', 'dists', 'psnr', 'tof')
# The names in docs/glossary.md of the runs that have other names in the stored results.
_NAMES = {
    'Official weights': 'basicvsr-reds',
    'LPIPS rival': 'basicvsr-lpips',
    'control-l1': 'edvr-s-l1',
    'control-paper': 'edvr-s-paper-plain',
    'recipe': 'edvr-s-joint',
    'paper': 'demo_train_paper',
    'learned': 'demo_train_learned',
}
_LOSSES = {
    'L1 + LPIPS-Alex': 'LPIPS loss with AlexNet',
    'L1 + LPIPS-VGG': 'LPIPS loss with VGG',
    'L1 + LPIPS-Alex + terms': 'LPIPS loss with AlexNet + antialiasing terms',
    'L1': 'Only L1',
    'Paper method': "Paper's method, shortened",
    'Paper method + terms': "Paper's method, shortened + antialiasing terms",
    'Frozen features': 'Learned loss with frozen features',
    PREVIOUS: 'Learned loss with the backbone recipe',
    'Ours': 'Learned loss',
}
_HEADLINE = {  # the label and the training time of each run
    'basicvsr-replication': ("Our full run: BasicVSR, with the paper's method", '2.7 hours'),
    'defaults': ('Our short run: BasicVSR, with the bundled T', '2.7 minutes'),
}
_MIXING = {
    START: START,
    'defaults': 'Defaults: bundled T, frozen',
    'l1': 'L1, and weight 100',
    'long': '2,400 iterations',
    'faster': 'Four times the learning rate',
    'learning': 'Bundled T, learning',
    'unscaled_t': 'Bundled T without the scaling',
    'untrained_t': 'Control: untrained T',
    'old_t': 'Control: bundled T of 0.11',
    'lpips': 'Control: L1 and LPIPS',
    'deblurring_t': 'T trained for deblurring',
}
_GENERATORS = {'basicvsr': 'BasicVSR', 'edvr': 'Small EDVR', 'ovd': 'Small OVD'}
_CHECKPOINT_SCORES = (*_MAIN_SCORES, 'grid', 'mosaic', 'chroma_noise', 'color_drift')
_INITIAL_PHASE = 20_000  # iterations of the full runs that leave the generator unchanged


def _renamed(row: Row) -> Row:
    """Return a stored row with the docs' names of its runs."""
    names = {key: row[key].removesuffix(BLENDED) for key in ('method', 'rival', 'left', 'right') if key in row}
    return {**row, **{key: row[key].replace(name, _NAMES.get(name, name)) for key, name in names.items()}}


def doc_table(files: str, view: str | None) -> str:
    """Format CSV files, separated by commas, in full or in the view that a page names."""
    tables = {each: [*map(_renamed, read_csv(RESULTS / each))] for each in files.split(',')}
    rows = [row for each in tables.values() for row in each]
    views = {
        'study': lambda: study_table(Path(files).stem, rows),
        'absolute': lambda: absolute_table(rows),
        'headline': lambda: headline_table(rows),
        'full_runs': lambda: full_run_table(list(tables.values())),
        'checkpoints': lambda: mean_table(rows, VALIDATION, _checkpoint_labels(rows), _CHECKPOINT_SCORES),
        'deblurring': lambda: mean_table(
            rows, 'REDS', {x['method']: x['method'] for x in rows}, (*_MAIN_SCORES, 'grid')
        ),
        'mixing': lambda: mixing_table(tables),
        'mixing_ratings': lambda: rating_table([_mixed(row, file) for file, each in tables.items() for row in each]),
    }
    if view in views:
        return views[view]()
    if files.endswith('ratings.csv'):
        comparisons = grouped(map(_against_baseline, rows), 'method', 'rival').values()
        return rating_table([row for each in comparisons if len(grouped(each, 'rater')) >= RATERS for row in each])
    if view == 'tasks':
        rows = [row for file, each in tables.items() for row in _first_set(Path(file).parent.name, each)]
    return score_table([row for each in grouped(rows, 'set').values() for row in each]).replace('± ', '±')


def _mixed(answer: Row, file: str) -> Row:
    """Return a rating of a mixing run with the docs' names of both models."""
    prefix, start = ('basicvsr', 'basicvsr-reds') if 'basicvsr' in file else ('edvr-s', 'edvr-s-pixel')
    names = {'defaults': f'{prefix}-mixed', START: start}
    return {key: names.get(value, value) for key, value in answer.items()}


def _checkpoint_labels(rows: Sequence[Row]) -> dict[str, str]:
    """Label the starting model, and the checkpoints of the alternating phase, whose names end with their iteration."""
    iterations = {row['method']: int(row['method'].split()[-1]) for row in rows if row['method'] != START}
    return {START: START} | {name: f'Iteration {i:,}' for name, i in iterations.items() if i > _INITIAL_PHASE}


def _first_set(task: str, rows: Sequence[Row]) -> list[Row]:
    """Return the main scores of a task's first test set. The backbone recipe is recommended only for deblurring."""
    omitted = {PREVIOUS + BLENDED, *([] if task == 'deblurring' else [PREVIOUS])}
    return [
        {'set': task.capitalize(), 'method': _LOSSES.get(row['method'], row['method'])}
        | {key: row[key] for key in ('lpips', 'dists', 'psnr', 'mosaic')}
        for row in rows
        if row['set'] == rows[0]['set'] and row['method'] not in omitted
    ]


def _against_baseline(answer: Row) -> Row:
    """Count the wins of the other side if the pixel model is the subject of a rating."""
    is_reversed = answer['method'].endswith('-s-pixel')
    return {**answer, 'method': answer['rival'], 'rival': answer['method']} if is_reversed else answer


def _mean(clips: Sequence[Row], key: str) -> float:
    return fmean(float(clip[key]) for clip in clips)


def headline_table(rows: Sequence[Row]) -> str:
    """Format the changes of LPIPS and PSNR on Vid4, in the paper and in our two runs from the same starting model."""
    clips = grouped(rows, 'set', 'method')
    means = {name: [_mean(clips['Vid4', name], key) for key in ('lpips', 'psnr')] for name in (START, *_HEADLINE)}
    paper = [[PAPER[name].lpips, PAPER[name].psnr] for name in ('Pretrained', 'Full method')]
    runs = [('The paper: EDVR', 'Not reported', *paper)]
    runs += [(*labels, means[START], means[name]) for name, labels in _HEADLINE.items()]
    lines = [[*labels, f'{new[0] / old[0] - 1:+.0%}', f'{new[1] - old[1]:+.2f} dB'] for *labels, old, new in runs]
    return markdown(['Run', 'Training time', 'Change in LPIPS', 'Change in PSNR'], lines)


def mixing_table(tables: Mapping[str, Sequence[Row]]) -> str:
    """Format how each run differs from its starting model, with a 95% interval if it has several seeds."""
    lines, artifacts = [], ('grid', 'mosaic', 'chroma_noise')
    for file, rows in tables.items():
        for (name,), of_set in grouped(rows, 'set').items():
            heading = f'{_GENERATORS[Path(file).stem.partition("_")[0]]}, {name.replace(VALIDATION, "DAVIS")}'
            start = grouped(of_set, 'method')[START,]
            for (method,), clips in grouped(of_set, 'method').items():
                seeds, cells = grouped(clips, 'seed').values(), []
                for key in _MAIN_SCORES:
                    means, before = [_mean(each, key) for each in seeds], _mean(start, key)
                    changes = [each - before if key == 'psnr' else 100 * (each / before - 1) for each in means]
                    cells.append('' if method == START else format_mean(changes, 2 if key == 'psnr' else 0))
                cells += [format_mean([_mean(each, key) for each in seeds], COLUMNS[key][1]) for key in artifacts]
                lines.append([heading if method == START else '', _MIXING[method], *cells])
    changes = 'LPIPS (%) ↓', 'DISTS (%) ↓', 'PSNR (dB) ↑', 'tOF (%) ↓'
    return (
        markdown(['Set', 'Run', *changes, *(COLUMNS[key][0] for key in artifacts)], lines)
        .replace('± ', '±')
        .replace('| -0 |', '| 0 |')
    )


def mean_table(rows: Sequence[Row], name: str, labels: Mapping[str, str], keys: Sequence[str]) -> str:
    """Format the mean scores on the set ``name``, for the methods that have a label."""
    clips = grouped(rows, 'set', 'method')
    lines = [
        [label, *(f'{_mean(clips[name, method], key):.{COLUMNS[key][1]}f}' for key in keys)]
        for method, label in labels.items()
    ]
    return markdown(['Model', *(COLUMNS[key][0] for key in keys)], lines)
