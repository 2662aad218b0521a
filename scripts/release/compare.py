"""Run a corpus through a release and through the checkout, and list the differences in their results.

It compares exit codes, weights, scores, images and the names of the written files. corpus.py defines the cases, and
intended.yml lists the expected differences. The exit code is 1 if there are others, if an expected one is absent, or if
a case fails in both versions. The script requires the packages of the tests, and Linux or macOS.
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

from corpus import CHECKOUT, Case, list_cases, write_data
from intentions import Intentions
from outcomes import Outcome, find_differences, list_files, read_outcome

from dlvr_plugin.core.progress_bar import progress_bar

_FAILING = {'DIFFERENT', 'ABSENT', 'NOT COVERED'}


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


def compare(
    name: str, before: Outcome | None, after: Outcome | None, intended: Intentions
) -> Iterator[tuple[str, str]]:
    """Yield the verdict and the description of each finding for one case."""
    if before is None or after is None:
        found = {'removed': 'the checkout does not have this file'} if after is None else {}
        yield from [('new', name)] * (before is None)
    else:
        found = find_differences(before, after)
    if after is not None and any(after.codes) and (before is None or before.codes == after.codes):
        yield 'NOT COVERED', f'{name}: fails in every version that has it: {after.last_line[:200]}'
    for kind, text in found.items():
        yield 'intended' if intended.covers(name, kind) else 'DIFFERENT', f'{name}: {kind}: {text}'


def main() -> int:
    """Print each finding, and then their numbers."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('release', help='commit or tag')
    parser.add_argument('--only', nargs='+', default=['*'], metavar='PATTERN', help="cases, such as 'restore/*'")
    parser.add_argument('--to', metavar='COMMIT', help='compare with this commit instead, and list every difference')
    args, verdicts = parser.parse_args(), []
    with ExitStack() as stack:
        work = Path(stack.enter_context(tempfile.TemporaryDirectory())).resolve()
        trees = [export(args.release, work / 'release'), export(args.to, work / 'other') if args.to else CHECKOUT]
        known, intended = dict(list_cases(trees)), Intentions(None if args.to else trees[0])
        if wrong := [each for each in args.only if not any(fnmatchcase(name, each) for name in known)]:
            parser.error(f'no case matches {wrong[0]}. Their names start with options/, models/ or restore/.')
        cases = {name: case for name, case in known.items() if any(fnmatchcase(name, each) for each in args.only)}
        versions = [Version(tree, work, stack) for tree in trees]
        write_data(work)
        for name, case in progress_bar(cases.items(), desc='Comparing', unit='case'):
            for verdict, text in compare(name, *(each.run(case) for each in versions), intended):
                verdicts.append(verdict)
                print(f'{verdict:11} {text}', flush=True)
    for pattern in intended.list_absent(skipped=[*known.keys() - cases.keys()]):
        verdicts.append('ABSENT')
        print(f'ABSENT      {pattern}: intended.yml expects a difference')
    print(f'{len(cases)} cases', *(f'{verdicts.count(each)} {each}' for each in sorted({*verdicts})), sep=', ')
    return int(not _FAILING.isdisjoint(verdicts))


if __name__ == '__main__':
    sys.exit(main())
