"""Run a corpus through releases and through the checkout, and list the differences in their results.

It compares exit codes, weights, scores, images and the names of the written files. corpus.py and user_cases.py define
the cases, and intended.yml lists the expected differences. The cases with users' code are also compared with unpatched
BasicSR, and with themselves after a plugin loss is added. The exit code is 1 if there are other differences, if an
expected one is absent, or if a case that should work fails in both versions. The script requires the packages of the
tests, and Linux or macOS.
"""

import argparse
import sys
import tempfile
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from fnmatch import fnmatchcase
from functools import cache
from pathlib import Path

from corpus import CHECKOUT, MEANT_TO_FAIL, list_cases, write_data
from documented import without_documented_differences
from intentions import Intentions
from outcomes import Outcome, find_differences
from runner import Runner, export
from user_cases import LAST_ITER, PREFIX, WITH_LOSS, list_user_cases

from dlvr_plugin.core.progress_bar import progress_bar

_FAILING = {'DIFFERENT', 'ABSENT', 'NOT COVERED'}
Run = Callable[[str, Path | None], Outcome | None]
"""Returns the outcome of a named case with the plugin in a source tree, or without the plugin."""


def compare(
    name: str, before: Outcome | None, after: Outcome | None, intended: Intentions
) -> Iterator[tuple[str, str]]:
    """Yield the verdict and the description of each finding for one case."""
    if before is None and after is None:  # only another release has it
        return
    if before is None or after is None:
        found = {'removed': 'the checkout does not have this file'} if after is None else {}
        yield from [('new', name)] * (before is None)
    else:
        found = find_differences(before, after)
    is_failing = after is not None and any(after.codes) and not name.startswith(MEANT_TO_FAIL)
    if is_failing and (before is None or before.codes == after.codes):
        yield 'NOT COVERED', f'{name}: fails in every version that has it: {after.last_line[:200]}'
    for kind, text in found.items():
        yield 'intended' if intended.covers(name, kind) else 'DIFFERENT', f'{name}: {kind}: {text}'


def pair_outcomes(
    name: str, run: Run, releases: dict[str, Path], checkout: Path
) -> Iterator[tuple[str, Outcome | None, Outcome | None]]:
    """Yield the name of each reference that a case is compared with, its outcome, and the checkout's outcome."""
    after = run(name, checkout)
    for release, tree in releases.items():
        yield release, run(name, tree), after
    if name.startswith(PREFIX) and name.endswith(WITH_LOSS):
        before = run(name.removesuffix(WITH_LOSS), checkout)
        yield 'without the loss', *without_documented_differences(before, after, LAST_ITER)
    elif name.startswith(PREFIX):
        yield 'unpatched BasicSR', run(name, None), after


def main() -> int:
    """Print each finding, and then their numbers for each reference."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('release', nargs='+', help='commits or tags; the checkout runs once for all of them')
    parser.add_argument('--only', nargs='+', default=['*'], metavar='PATTERN', help="cases, such as 'users/*'")
    parser.add_argument('--to', metavar='COMMIT', help='compare with this commit instead, and list every difference')
    args, counts = parser.parse_args(), defaultdict(Counter)

    def report(reference: str, verdict: str, text: str) -> None:
        counts[reference][verdict] += 1
        print(f'{verdict:11} [{reference}] {text}', flush=True)

    with ExitStack() as stack:
        work = Path(stack.enter_context(tempfile.TemporaryDirectory())).resolve()
        releases = {each: export(each, work / f'release{index}') for index, each in enumerate(args.release)}
        checkout = export(args.to, work / 'other') if args.to else CHECKOUT
        known = dict([*list_cases([*releases.values(), checkout]), *list_user_cases()])
        intended = {release: Intentions(None if args.to else tree) for release, tree in releases.items()}
        if wrong := [each for each in args.only if not any(fnmatchcase(name, each) for name in known)]:
            parser.error(f'no case matches {wrong[0]}. Their names start with options/, models/, restore/ or users/.')
        names = [name for name in known if any(fnmatchcase(name, each) for each in args.only)]
        if not all(name.startswith(PREFIX) for name in names):
            write_data(work)
        runner, nothing = Runner(work, stack), Intentions(None)
        run = cache(lambda name, tree: runner.run(known[name], tree, is_fresh=name.startswith(PREFIX)))
        for name in progress_bar(names, desc='Comparing', unit='case'):
            for reference, before, after in pair_outcomes(name, run, releases, checkout):
                counts[reference]['cases'] += 1
                for finding in compare(name, before, after, intended.get(reference, nothing)):
                    report(reference, *finding)
    for release, intentions in intended.items():
        for pattern in intentions.list_absent(skipped=[*known.keys() - {*names}]):
            report(release, 'ABSENT', f'{pattern}: intended.yml expects a difference')
    for reference, numbers in counts.items():
        print(f'{reference}:', ', '.join(f'{number} {each}' for each, number in numbers.items()))
    return int(any(not _FAILING.isdisjoint(each) for each in counts.values()))


if __name__ == '__main__':
    sys.exit(main())
