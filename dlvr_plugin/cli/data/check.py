"""``dlvr data check``: find dataset problems before they break a training run."""

import argparse
import os
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Any

from dlvr_plugin.cli.arguments import add_jobs, check_least, reject_unused
from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.core.filesystem.files import write_atomic
from dlvr_plugin.core.user_modules import add_import_flag
from dlvr_plugin.options.arguments import input_path
from dlvr_plugin.tools.report.text_table import format_table

if TYPE_CHECKING:
    from dlvr_plugin.data.preparation.integrity import Finding, StoreReport

_LEVELS = ('error', 'warning', 'note')


def add_parser(commands: Any) -> None:
    """Register the ``dlvr data check`` subcommand."""
    parser = commands.add_parser(
        'check',
        help='check an LMDB, a folder of clips, or the datasets listed in an option file',
        description='Check every frame of an LMDB or a folder of clips. Exits with code 1 if any errors are found.',
    )
    parser.add_argument(
        'source',
        type=input_path,
        help='dataset to check: an LMDB, a folder of clips or images, or an option file (.yml) that lists datasets',
    )
    parser.add_argument('--lq', type=input_path, help='low-quality clips paired with SOURCE')
    parser.add_argument(
        '--scale',
        type=int,
        help='scale factor between the SOURCE and --lq frames (default: inferred from the frame sizes)',
    )
    parser.add_argument(
        '--meta-info',
        type=Path,
        help='meta info file that lists the clips in SOURCE (default: the file stored with the LMDB)',
    )
    parser.add_argument(
        '--num-frame',
        type=int,
        metavar='N',
        help='report clips with fewer than N frames as errors (default: no minimum)',
    )
    add_jobs(parser)
    parser.add_argument(
        '--fix',
        type=Path,
        metavar='FILE',
        help='write a meta info file that lists only the error-free clips (the dataset is not modified)',
    )
    add_import_flag(parser)


def run(args: argparse.Namespace) -> int:
    """Run the checks, print the findings as a table, and return 1 if there are errors."""
    from dlvr_plugin.basicsr_integration import apply_patches
    from dlvr_plugin.cli.data.set_checks import SetChecks, check_use
    from dlvr_plugin.data.clip_dataset import list_roots
    from dlvr_plugin.data.clips.clip_folders import reject_videos

    if args.fix and os.path.lexists(args.fix):
        raise FileExistsError(f'--fix: {args.fix} already exists. Choose a different name.')
    check_least(args, 1, 'scale')
    if not args.source.exists():
        raise DataError(f'{args.source} does not exist.')
    checks = SetChecks(args.jobs if args.jobs > 1 else 0)
    if args.source.is_file():
        reject_videos(args.source)
        if args.fix:
            raise InvalidValueError(
                '--fix requires an LMDB or a folder, not an option file. Pass the dataset path, and set --num-frame to '
                'the value from the option file.'
            )
        reject_unused(args, 'lq scale meta_info num_frame', 'the dataset settings are read from the option file')
        apply_patches()  # makes BasicSR's datasets report which files they cannot decode
        checks.check_options(args.source, args.imports)
    else:
        if args.lq is None:
            reject_unused(args, 'scale', 'no --lq frames are given')
        checks.check_set(args.source, list_roots(args.lq), args.scale, args.meta_info)
        checks.check_for_training(args.source)
        use = {'type': 'a sample', 'num_frame': args.num_frame}
        checks.findings += check_use(str(args.source), use, checks.check_once(args.source).store)
    _print_findings(checks.findings, list(checks.reports.values()), checks.image_sets)
    if args.fix:
        _write_usable(args.fix, checks.check_once(args.source), checks.findings)
    return int(any(finding.level == 'error' for finding in checks.findings))


def _print_findings(findings: 'list[Finding]', reports: 'list[StoreReport]', image_sets: dict[str, int]) -> None:
    rows = [('checked', where, f'{count} samples') for where, count in image_sets.items() if count]
    for report in reports:
        if report.store is not None:
            num_clips = len(report.store.clips)
            num_frames = sum(len(clip.frames) for clip in report.store.clips.values())
            clips = f'{num_clips} clip{"s" * (num_clips > 1)}, {num_frames} frames'
            images = f'{num_frames} single image{"s" * (num_frames > 1)}'
            rows.append(('checked', str(report.root), images if report.store.has_single_images else clips))
    for finding in sorted(findings, key=lambda finding: _LEVELS.index(finding.level)):
        rows.append((finding.level, finding.where, finding.what))
    counts = [sum(finding.level == level for finding in findings) for level in _LEVELS]
    rows.append(('total', '', f'{counts[0]} errors, {counts[1]} warnings, {counts[2]} notes'))
    sys.stdout.write(format_table(('level', 'location', 'message'), rows) + '\n')


def _write_usable(path: Path, report: 'StoreReport', findings: 'list[Finding]') -> None:
    from dlvr_plugin.data.clips.clip_store import format_meta_line

    broken = {finding.clip for finding in findings if finding.level == 'error'}
    if report.store is None or None in broken:
        raise DataError(f'--fix cannot list usable clips because {report.root} has dataset-level errors.')
    usable = [clip for name, clip in report.store.clips.items() if name not in broken]
    sizes = [clip.size or report.store.read(clip, 0).shape for clip in usable]
    lines = [format_meta_line(clip.name, len(clip.frames), size) for clip, size in zip(usable, sizes, strict=True)]
    write_atomic(path, ''.join(lines).encode())
    sys.stdout.write(f'{path}: {len(usable)} of {len(report.store.clips)} clips are usable.\n')
