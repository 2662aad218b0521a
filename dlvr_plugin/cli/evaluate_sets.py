"""``dlvr evaluate --sets``: turns one command line into the arguments for each test set."""

import argparse
from collections.abc import Iterator
from pathlib import Path

from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.core.names import why_not_a_folder
from dlvr_plugin.options.arguments import describe_missing, split_named_path

PLACEHOLDER = '{set}'


def split_by_set(args: argparse.Namespace) -> Iterator[tuple[str, argparse.Namespace]]:
    """Yield the name of each set, and the arguments that would evaluate it alone.

    Raises:
        InvalidValueError: If a set has no usable name, or another flag selects the ground truth.
        DataError: If a path of a set does not exist.
    """
    from dlvr_plugin.tools.report.evaluation_tables import SUMMARY_FORMATS
    from dlvr_plugin.tools.scoring.evaluation_file import parse_results

    if args.gt or args.clips:
        raise InvalidValueError(f'--sets selects the ground truth, so remove {"--gt" if args.gt else "--clips"}.')
    if args.out and PLACEHOLDER in str(args.out):
        raise InvalidValueError(f'--out gets a subfolder per set, so remove {PLACEHOLDER} from {args.out}.')
    results, taken = parse_results(args.results), dict.fromkeys(SUMMARY_FORMATS, 'the table has that name')
    for item in args.sets:
        name, gt = split_named_path(item)
        if not gt:
            raise InvalidValueError(f'--sets: expected NAME=DIR, such as Vid4=datasets/Vid4/GT, got {item!r}.')
        if reason := taken.get(name.lower()) or why_not_a_folder(name):
            raise InvalidValueError(f'--sets: {name!r} cannot name a subfolder, because {reason}. Rename the set.')
        if not Path(gt := gt.replace(PLACEHOLDER, name)).exists():
            raise DataError(f'--sets: {gt} does not exist. Correct the path of the set {name}.')
        taken[name.lower()] = 'it is repeated'
        changes = {
            'gt': Path(gt),
            'input': args.input and _path_for(name, args.input),
            'results': [f'{method}={_path_for(name, folder)}' for method, folder in results.items()],
            'out': args.out and args.out / name,
        }
        yield name, argparse.Namespace(**vars(args) | changes)


def _path_for(name: str, given: Path) -> Path:
    path = Path(str(given).replace(PLACEHOLDER, name)) if PLACEHOLDER in str(given) else given / name
    if not path.exists() and not given.exists():
        raise DataError(describe_missing(path if PLACEHOLDER in str(given) else given))
    if not path.exists():
        raise DataError(
            f'{path} does not exist. With --sets, each path of --results and --input must have a subfolder per set, '
            f"as in results/NAME/visualization, or contain {PLACEHOLDER} in place of the set's name."
        )
    return path
