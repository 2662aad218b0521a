"""Command-line arguments shared by the benchmarks. They are validated before any measurement starts."""

import argparse
import json
import os
import statistics
from pathlib import Path

# The baselines must run BasicSR without the plugin, even after dlvr register. Explicit imports are not affected.
os.environ['DLVR_REGISTER'] = '0'


def positive(text: str) -> int:
    """Parse a positive integer.

    Raises:
        ArgumentTypeError: If the text is not a positive integer.
    """
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError(f'must be a positive integer, got {text}.')
    return int(text)


def output_file(text: str) -> Path:
    """Parse an output path and check up front that the results can be written to it.

    Raises:
        ArgumentTypeError: If the parent folder does not exist, or if the path is a folder or an unrelated file.
    """
    path = Path(text)
    if path.is_dir() or not path.parent.is_dir():
        raise argparse.ArgumentTypeError(f'expected a file path whose parent folder exists, got {text}.')
    if os.path.lexists(path):
        from dlvr_plugin.core.filesystem.outputs import is_own_output

        if not is_own_output(path):
            raise argparse.ArgumentTypeError(f'{text} already exists and is not a benchmark result file.')
    return path


def write_json(path: Path, figures: object) -> None:
    """Write benchmark results to a JSON file. An existing file is overwritten only if this project created it."""
    from dlvr_plugin.core.filesystem.outputs import write_outputs

    write_outputs({path: (json.dumps(figures, indent=2) + '\n').encode()})


def report_medians(seconds: dict[str, list[float]], path: Path | None) -> None:
    """Print the median time of each name, and write all times to the ``--json`` file if there is one."""
    for name, each in seconds.items():
        print(f'{name:22} {statistics.median(each):.3f} s')
    if path:
        write_json(path, seconds)


def add_measurement(parser: argparse.ArgumentParser, *, rounds: int) -> None:
    """Add the ``--device``, ``--rounds``, ``--threads`` and ``--json`` arguments."""
    import torch  # imported lazily, because memory benchmarks use this module without loading PyTorch

    parser.add_argument(
        '--device', choices=('cpu', 'cuda'), default='cpu', help='device to run the benchmark on (default: %(default)s)'
    )
    parser.add_argument(
        '--rounds',
        type=positive,
        default=rounds,
        help='number of times to repeat each measurement (default: %(default)s)',
    )
    parser.add_argument(
        '--threads',
        type=positive,
        default=torch.get_num_threads(),
        help='number of CPU threads used by PyTorch (default: %(default)s)',
    )
    parser.add_argument('--json', type=output_file, help='save the results to this JSON file')
