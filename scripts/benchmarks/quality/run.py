"""Repeat a table of the docs: download the data, train through BasicSR's script, score, and print.

experiments.yml lists the tables and their rows. The command uses a GPU if there is one. It writes the weights, the
scores, contact sheets and the tables of dlvr evaluate to results/benchmark/TABLE. Run it again to resume, or to count
new answers of raters. Once the data is prepared, several commands with --train-only can train different rows at once.

A run is reused if its options are the same, so move its folder in experiments after you change the code or the data.

To update the docs, pass --store, and then run scripts/generate_docs.py. A long table can be stored row by row.
"""

import argparse
import sys
from collections.abc import Mapping
from pathlib import Path

from blending import blend_like
from clip_sets import SETS, prepare_truth, restore
from doc_tables import RESULTS
from flags import parse_flags
from plan import PLAN, Table, read_table
from ratings import write_ratings
from safetensors.torch import save
from scores import Folders, score
from sheets import crops_of, sheet_files
from tables import START, TRUTH, change_table, chosen_weights, csv_bytes, store_scores
from training import logged_losses, train

from dlvr_plugin.basicsr_integration import apply_patches
from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.filesystem.files import make_folder
from dlvr_plugin.core.filesystem.outputs import write_outputs
from dlvr_plugin.core.platforms import keep_freed_memory
from dlvr_plugin.weights.checkpoint import read_weights
from dlvr_plugin.weights.model_zoo import resolve_weights

Run = tuple[str, int]  # the label and the seed


def _name_of(label: str, seed: int) -> str:
    return f'{label}, seed {seed}' if seed else label


def select(args: argparse.Namespace) -> Table:
    """Return the rows that the command line names, or all rows of its table."""
    table = read_table(args.table).for_raters() if args.rate else read_table(args.table)
    if unknown := [each for each in args.rows if each not in table.rows]:
        raise InvalidValueError(f'{args.table} has no row {unknown[0]!r}. Use {", ".join(map(repr, table.rows))}.')
    table = table.only(args.rows) if args.rows else table
    if args.search and not any(row.weighted for row in table.rows.values()):
        raise InvalidValueError(f'--search: no selected row of {args.table} has a weight. Try: losses LPIPS --search')
    if args.rate and args.search:
        raise InvalidValueError('--rate does not apply to the runs of --search. Remove one of these flags.')
    if args.rate and table.rated not in table.rows:
        raise InvalidValueError(f"--rate requires the table's rated row, which is {table.rated!r}. Select that row.")
    return table.search() if args.search else table


def train_all(table: Table, out: Path, args: argparse.Namespace) -> dict[Run, Path]:
    """Finish the runs of a table, and return the files with their EMA weights."""
    weights = {}
    for label, row in table.rows.items():
        for seed in () if row.model or row.blend else row.seeds:
            if args.seeds and seed not in args.seeds:
                continue
            folder = train(row, seed, args)
            for iteration in row.checkpoints or ['latest']:
                name = f'{label} {iteration}' if row.checkpoints else label
                weights[name, seed] = file = out / f'{_name_of(name, seed)}.safetensors'
                tensors = read_weights(folder / f'models/net_g_{iteration}.pth', 'params_ema')
                write_outputs({file: save({key: x.contiguous() for key, x in tensors.items()})}, sync=False)
            if row.checkpoints:
                write_outputs({out / f'{out.name}_losses.csv': csv_bytes(logged_losses(folder))}, sync=False)
        if row.model:
            weights[label, 0] = resolve_weights(row.model)
    return weights


def restore_all(
    table: Table, weights: Mapping[Run, Path], truth: Folders, args: argparse.Namespace
) -> dict[Run, Folders]:
    """Return the restored clips of each checkpoint, followed by the blends."""
    clips = {run: {name: restore(file, table.start, name, args) for name in truth} for run, file in weights.items()}
    for label, row in table.rows.items():
        for seed in (seed for name, seed in weights if name == row.psnr_of and (row.blend, seed) in weights):
            sources = clips[START, 0], clips[row.blend, seed], clips[row.psnr_of, seed]
            clips[label, seed] = {name: blend_like(gt, *(each[name] for each in sources)) for name, gt in truth.items()}
    return clips


def main(args: argparse.Namespace) -> None:
    """Train and score the selected rows, or write their blind pairs."""
    table, out = select(args), Path('results/benchmark', args.table + '_search' * args.search)
    apply_patches()
    keep_freed_memory(any_size=True)
    make_folder(out)
    weights = train_all(table, out, args)
    if args.train_only:
        return
    truth = {name: prepare_truth(name, args.mirror) for name in table.sets}
    clips = restore_all(table, weights, truth, args)
    shown = {label: folders for (label, _), folders in reversed(clips.items())}  # the first seed of each row
    crops = {label: crops_of(shown[label], {name: SETS[name].crops for name in truth}) for label, _ in clips}
    if args.rate:
        write_ratings(crops, table.rated, out)
        return
    runs = {_name_of(*run): run for run in clips}
    scores = score(truth, {name: clips[run] for name, run in runs.items()}, out, args, squared_tof=table.squared_tof)
    rows = [
        {'set': name, 'method': runs[method][0], 'seed': runs[method][1], 'clip': clip, **values}
        for (name, method, clip), values in scores.items()
    ]
    files = sheet_files({**crops, TRUTH: crops_of(truth, {name: SETS[name].crops for name in truth})})
    files['selection.csv' if args.rows or args.seeds else f'{out.name}.csv'] = csv_bytes(rows)
    if args.store:
        whole = read_table(args.table)
        store_scores(RESULTS / f'{out.name}.csv', rows, list((whole.search() if args.search else whole).rows))
    write_outputs({out / name: content for name, content in files.items()}, sync=False)
    print(f'\n{change_table(rows)}\nLook at the contact sheets in {out}.')
    if args.search:
        print('Set these factors in experiments.yml:', *chosen_weights(rows), sep='\n  ')


def parse() -> argparse.Namespace:
    """Parse the command line."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('table', choices=PLAN)
    parser.add_argument('rows', nargs='*', metavar='ROW', help='labels of rows (default: all)')
    parser.add_argument('--seeds', nargs='+', type=int, metavar='SEED', help="only these of the rows' seeds")
    parser.add_argument('--search', action='store_true', help='compare four weights per row on the validation clips')
    modes = parser.add_mutually_exclusive_group()
    modes.add_argument('--train-only', action='store_true', help='stop after training')
    modes.add_argument('--rate', action='store_true', help='write blind pairs instead of scores; see ratings.py')
    modes.add_argument('--store', action='store_true', help="also replace these runs in the repository's CSV file")
    return parse_flags(parser)


if __name__ == '__main__':
    sys.exit(exit_code_of(lambda: main(parse())))
