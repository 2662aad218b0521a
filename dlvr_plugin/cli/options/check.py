"""``dlvr options check``: validate option files without starting a run."""

import argparse
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Any

from dlvr_plugin.core.user_modules import add_import_flag

if TYPE_CHECKING:
    from dlvr_plugin.options.yaml_reader import Document, OptionsError


def add_parser(commands: Any) -> None:
    """Add the ``check`` subcommand to ``dlvr options``."""
    parser = commands.add_parser(
        'check',
        help='check option files without running them',
        description='Check training and test option files. The exit code is 1 if any problems are found. A warning '
        'reports weights that do not fit the network or the data.',
    )
    parser.add_argument('files', nargs='+', type=Path, metavar='FILE', help='YAML option files to check')
    parser.add_argument(
        '--force_yml',
        nargs='+',
        default=[],
        metavar='SECTION:KEY=VALUE',
        help='override values in the option files before checking them',
    )
    parser.add_argument('--no-files', action='store_true', help='skip checks that need to read datasets or checkpoints')
    add_import_flag(parser)


def run(args: argparse.Namespace) -> int:
    """Check each file and print its problems. Return 1 if there are any problems, and 0 otherwise."""
    from dlvr_plugin.basicsr_integration import apply_patches
    from dlvr_plugin.basicsr_integration.patches import speedups
    from dlvr_plugin.core.program import project_root
    from dlvr_plugin.core.system import count_usable_gpus, unused_gpu_problem
    from dlvr_plugin.options.locations import resolve_output_paths
    from dlvr_plugin.options.yaml_reader import OptionsError, force, load_classes_of, read_file
    from dlvr_plugin.runs.checks.option_values import check_options, find_warnings, is_training

    apply_patches()
    speedups.install()
    code = 0
    for path in args.files:
        errors: list[OptionsError] = []
        mismatches: list[str] = []
        try:
            document = read_file(path)
            force(document, args.force_yml)
            load_classes_of(document, args.imports)
            is_train = is_training(document.value)
            sys.stdout.writelines(f'WARNING: {each}\n' for each in find_warnings(document, is_train=is_train))
            if document.value.get('num_gpu') == 'auto' and (problem := unused_gpu_problem()):
                mismatches.append(problem)
            if args.no_files:
                resolve_output_paths(document.value, project_root())
                check_options(document, is_train=is_train, num_gpu=count_usable_gpus())
            else:
                errors += _dry_run_errors(document, project_root(), mismatches)
        except OptionsError as error:
            errors.append(error)
        sys.stdout.writelines(f'WARNING: {each}\n' for each in mismatches)
        verdict = 'no problems in the options, but see the warning above' if mismatches else 'no problems'
        sys.stdout.writelines(f'{each}\n' for each in [*map(str, errors)] or [f'{path}: {verdict}'])
        code = max(code, int(bool(errors)))
    return code


def _dry_run_errors(
    document: 'Document', root: Path, warnings: list[str], *, is_retry: bool = False
) -> list['OptionsError']:
    """Validate an option file with a dry run, return the errors, and add mismatched weights or pairs to ``warnings``.

    Pretrained weights may not exist yet if they are produced by an earlier training stage. If that is the only error,
    the dry run is repeated without the weights so that it does not mask other errors.
    """
    from dlvr_plugin.options.capabilities import decide_capabilities
    from dlvr_plugin.options.yaml_reader import OptionsError
    from dlvr_plugin.runs.checks.option_values import is_training
    from dlvr_plugin.runs.pipelines.dry_run import find_start_warnings

    try:
        warnings += [f'{document.name}: {each}' for each in find_start_warnings(document, root)]
        if is_training(document.value):
            left = decide_capabilities({**document.value, 'is_train': True}).left_to_fork
            warnings += [f'{document.name}: {key} is left to the model, whose code reads this key.' for key in left]
    except OptionsError as error:
        keys = [each.key for each in error.problems]
        if is_retry or not keys or not all(str(key[-1]).startswith('pretrain_network') for key in keys):
            return [error]
        for key in keys:
            document.set(key, None, document.place(key))
        document.value['allow'] = [*(document.value.get('allow') or ()), 'random_weights']
        return [error, *_dry_run_errors(document, root, warnings, is_retry=True)]
    return []
