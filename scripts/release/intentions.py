"""Reads intended.yml, which lists the expected differences between one release and the checkout."""

import runpy
import sys
from fnmatch import fnmatchcase
from pathlib import Path

import yaml

INTENDED = Path(__file__).with_name('intended.yml')
KINDS = ('new failure', 'exit code', 'scores', 'files', 'weights', 'images', 'removed')


class Intentions:
    """The entries of ``file``. None of them applies unless the tree ``release`` has the version that the file names."""

    def __init__(self, release: Path | None, file: Path = INTENDED) -> None:
        content = yaml.safe_load(file.read_bytes())
        entries = content.get('differences') or ()
        for each in entries:
            cases, kinds = each.get('cases'), each.get('kinds')
            if not (isinstance(cases, list) and isinstance(kinds, list) and {*kinds} <= {*KINDS}):
                sys.exit(f'{file}: {each} is invalid. Give a list of cases, and a list of the kinds {KINDS}.')
        applies = release is not None and _version_of(release) == content['release']
        self._rules = [(pattern, each['kinds']) for each in entries for pattern in each['cases'] if applies]
        self._used: set[str] = set()

    def covers(self, name: str, kind: str) -> bool:
        """Return True if this kind of difference is intended for a case."""
        patterns = {pattern for pattern, kinds in self._rules if kind in kinds and fnmatchcase(name, pattern)}
        self._used |= patterns
        return bool(patterns)

    def list_absent(self, skipped: list[str]) -> list[str]:
        """Return the patterns without a difference, as after a fix was undone. Their cases must all have run."""
        unused = {pattern for pattern, _ in self._rules} - self._used
        return sorted(each for each in unused if not any(fnmatchcase(name, each) for name in skipped))


def _version_of(tree: Path) -> str | None:
    file = tree / 'dlvr_plugin/core/version.py'
    return runpy.run_path(str(file))['__version__'] if file.exists() else None
