"""Run a corpus through a release and through the checkout, and list the differences in their results.

It compares exit codes, weights, scores, images and the names of the written files. corpus.py defines the cases, and
intended.yml lists the expected differences. The exit code is 1 if there are others. The script requires the packages of
the tests, and Linux or macOS.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack
from fnmatch import fnmatchcase
from pathlib import Path

import yaml
from corpus import CHECKOUT, Case, list_cases, write_data
from outcomes import Outcome, find_differences, list_files, read_outcome

from dlvr_plugin.core.progress_bar import progress_bar

INTENDED = Path(__file__).with_name('intended.yml')


class Version:
    """A source tree, and a process that runs commands with its plugin."""

    def __init__(self, tree: Path, work: Path, stack: ExitStack) -> None:
        self.tree, self._work = tree, work
        variables = {'PYTHONPATH': str(tree), 'OMP_NUM_THREADS': '1', 'CUDA_VISIBLE_DEVICES': '-1'}
        command, pipe = [sys.executable, Path(__file__).with_name('worker.py')], subprocess.PIPE
        process = subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True, env=os.environ | variables)
        self._worker = stack.enter_context(process)

    def run(self, case: Case) -> Outcome | None:
        """Return the outcome of a case, or None if this version does not have it."""
        with tempfile.TemporaryDirectory(dir=self._work) as name:
            folder, codes = Path(name), []
            (folder / 'datasets').symlink_to(self._work / 'datasets')
            (folder / 'options').symlink_to(self.tree / 'options')
            if (commands := case(folder, self.tree)) is None:
                return None
            inputs = list_files(folder)
            for module, *words in commands:
                print(json.dumps([name, module, words]), file=self._worker.stdin, flush=True)
                if not (answer := self._worker.stdout.readline()):
                    sys.exit(f'The plugin in {self.tree} does not start. See the error above.')
                codes.append(int(answer))
            return read_outcome(folder, inputs, codes)


def export(commit: str, target: Path) -> Path:
    """Write the package and the option files of a commit into a new folder."""
    archive = target.with_suffix('.tar')
    if subprocess.call(['git', '-C', CHECKOUT, 'archive', '-o', archive, '--', commit, 'dlvr_plugin', 'options']):
        sys.exit(f'Cannot export {commit!r}. Pass the commit or the tag of a release.')
    shutil.unpack_archive(archive, target)
    return target


def compare(name: str, before: Outcome | None, after: Outcome | None) -> Iterator[tuple[str, str]]:
    """Yield the verdict and the description of each finding for one case."""
    if before is None or after is None:
        found = {'removed': 'the checkout does not have this file'} if after is None else {}
        yield from [('new', name)] * (before is None)
    else:
        found = find_differences(before, after)
    if after is not None and any(after.codes) and 'exit code' not in found:
        yield 'not covered', f'{name}: fails in every version that has it: {after.last_line[:200]}'
    intended = yaml.safe_load(INTENDED.read_bytes()) or ()
    for kind, text in found.items():
        rules = (each for each in intended if kind in each['kinds'])
        is_intended = any(_matches(name, each['cases']) for each in rules)
        yield 'intended' if is_intended else 'DIFFERENT', f'{name}: {kind}: {text}'


def _matches(name: str, patterns: list[str]) -> bool:
    return any(fnmatchcase(name, pattern) for pattern in patterns)


def main() -> int:
    """Print each finding, and then their numbers."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('release', help='commit or tag')
    parser.add_argument('--only', nargs='+', default=['*'], metavar='PATTERN', help="cases, such as 'restore/*'")
    parser.add_argument('--to', metavar='COMMIT', help='compare with this commit instead of the checkout')
    args, verdicts = parser.parse_args(), []
    with ExitStack() as stack:
        work = Path(stack.enter_context(tempfile.TemporaryDirectory())).resolve()
        trees = [export(args.release, work / 'release'), export(args.to, work / 'other') if args.to else CHECKOUT]
        if not (cases := [each for each in list_cases(trees) if _matches(each[0], args.only)]):
            parser.error(f'no case matches {args.only}. Their names start with options/, models/ or restore/.')
        versions = [Version(tree, work, stack) for tree in trees]
        write_data(work)
        for name, case in progress_bar(cases, desc='Comparing', unit='case'):
            for verdict, text in compare(name, *(each.run(case) for each in versions)):
                verdicts.append(verdict)
                print(f'{verdict:11} {text}', flush=True)
    print(f'{len(cases)} cases', *(f'{verdicts.count(each)} {each}' for each in sorted({*verdicts})), sep=', ')
    return int('DIFFERENT' in verdicts)


if __name__ == '__main__':
    sys.exit(main())
