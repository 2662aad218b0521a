"""Formats the stored results as the tables of the README and the docs."""

import json
from collections.abc import Sequence
from pathlib import Path

from replication_tables import absolute_table, full_run_table, study_table
from tables import START, Row, change, change_table, chosen_weights, grouped, markdown, mean_of, rating_table, read_csv

RESULTS = Path(__file__).with_name('results')
_COSTS = {  # each row's names in the output of speed/losses.py, and the weights that it downloads
    'Only L1': ([], 'None'),
    'VGG16': (['VGG16'], '528 MB'),
    'VGG16 and GAN': (['VGG16', 'U-Net GAN'], '528 MB'),
    'LPIPS': (['LPIPS, AlexNet'], '233 MB'),
    'LPIPS and AntialiasingLoss': (['LPIPS, AlexNet', 'AntialiasingLoss'], '233 MB'),
    "The paper's losses, frozen T": (['Frozen T, windows'], 'None'),
    "The paper's losses, learning T": (['Learning T, windows'], 'None'),
    'The learned loss': (['LearnedPerceptualLoss'], 'None'),
}
_STARTS = {'basicvsr': 'BasicVSR', 'losses': 'BasicVSR', 'edvr': 'Small EDVR'}


def doc_table(files: str, view: str | None) -> str:
    """Format CSV files, separated by commas, in the view that a page names, or else as run.py prints them."""
    tables = {each: read_csv(RESULTS / each) for each in files.split(',')}
    rows = [row for each in tables.values() for row in each]
    views = {
        'study': lambda: study_table(Path(files).stem, rows),
        'absolute': lambda: absolute_table(rows),
        'costs': lambda: change_table(rows, _costs()),
        'search': lambda: change_table(_usual_and_chosen(rows)),
        'headline': lambda: headline_table(rows),
        'full_runs': lambda: full_run_table(list(tables.values())),
    }
    if view:
        return views[view]()
    if files.endswith('ratings.csv'):
        return rating_table([_named(row, file) for file, each in tables.items() for row in each])
    return change_table([_named(row, file) for file, each in tables.items() for row in each] if ',' in files else rows)


def _usual_and_chosen(rows: Sequence[Row]) -> list[Row]:
    shown = {START, *chosen_weights(rows)}
    return [row for row in rows if row['method'] in shown or row['method'].endswith(' x 1')]


def _costs() -> dict[str, dict[str, str]]:
    timed = json.loads((RESULTS / 'losses_cost.json').read_bytes())
    seconds = {label: sum(timed[name]['seconds'] for name in names) for label, (names, _) in _COSTS.items() if names}
    return {
        'Call (s) ↓': {label: f'{each:.2f}' for label, each in seconds.items()},
        'Download': {label: size for label, (_, size) in _COSTS.items()},
    }


def _named(row: Row, file: str) -> Row:
    """Name the generator of a row, for a table that joins several files."""
    network = next((name for key, name in _STARTS.items() if key in file), 'Small OVD')
    if 'set' in row:
        return {**row, 'set': f'{network}, {row["set"]}'}
    return {key: f'{network}: {value}' if value == row['method'] else value for key, value in row.items()}


def headline_table(rows: Sequence[Row]) -> str:
    """Format the main columns of the table of all losses, on Vid4."""
    clips, lines = grouped(rows, 'set', 'method'), []
    for name, (_, download) in _COSTS.items():
        start, run = clips['Vid4', START], clips['Vid4', name]
        lpips, dists, psnr = (change(key, mean_of(start, key), mean_of(run, key)) for key in ('lpips', 'dists', 'psnr'))
        lines.append([name, f'{lpips:+.0f}%', f'{dists:+.0f}%', f'{psnr:+.2f} dB', download])
    return markdown(['Loss', 'LPIPS ↓', 'DISTS ↓', 'PSNR ↑', 'Download'], lines)
