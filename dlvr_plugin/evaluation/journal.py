"""An on-disk cache of metric values, so that repeated or resumed evaluations do not recompute them."""

import contextlib
import hashlib
import importlib.metadata
import json
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

import cv2

from dlvr_plugin.core.files import append_line
from dlvr_plugin.core.regular_files import read_regular
from dlvr_plugin.metrics import MetricSpec


class Journal:
    """A key-value cache of metric values, stored in an append-only file with one line per finished part.

    Args:
        path: Path of the file, or None to keep the values only in memory.
    """

    def __init__(self, path: Path | None) -> None:
        self.path = path
        self._values: dict[str, list[float | None]] = {}
        for line in read_regular(path).splitlines() if path and path.exists() else ():
            with contextlib.suppress(ValueError, RecursionError):  # a killed run can leave a truncated last line
                values = json.loads(line)
                if isinstance(values, dict):
                    self._values.update({key: found for key, found in values.items() if _are_values(found)})

    def find(self, key: str) -> list[float | None] | None:
        """Return the values stored under a key, or None if the key is not in the journal."""
        return self._values.get(key)

    def add(self, values: Mapping[str, list[float | None]]) -> None:
        """Store values by key and append them to the file.

        Raises:
            OSError: If the file cannot be written.
        """
        self._values.update(values)
        if self.path:
            try:
                append_line(self.path, json.dumps(dict(values)))
            except OSError as error:
                raise OSError(f'{self.path} cannot be written: {error.strerror}.') from error


def _are_values(found: Any) -> bool:
    """Return True if a journal entry is a list of numbers and None values. Other entries are ignored."""
    return isinstance(found, list) and all(value is None or type(value) in (int, float) for value in found)


def value_key(method: str, metric: str, frames: range, *inputs: Any) -> str:
    """Return the journal key for a method's values. ``inputs`` must include everything that the values depend on."""
    return f'{method} {metric} {digest_of([frames.start, frames.stop, *inputs])}'


def digest_of(content: Any) -> str:
    """Return a digest of JSON-serializable data that does not depend on the key order."""
    return hashlib.sha256(json.dumps(content, sort_keys=True).encode()).hexdigest()[:32]


def versions_of_metric(spec: MetricSpec) -> dict[str, str | int]:
    """Return the versions of a metric's implementation and of the packages and programs that it depends on."""
    tools = {name: version() for name, version in spec.tool_versions.items()}
    return {'metric': spec.version, **versions_of_packages(spec.packages), **tools}


def versions_of_packages(packages: Iterable[str]) -> dict[str, str]:
    """Return the installed version of each package, or 'unknown' if it is not installed under that name."""
    versions = {}
    for package in packages:
        try:
            versions[package] = importlib.metadata.version(package)
        except importlib.metadata.PackageNotFoundError:
            # OpenCV is distributed under several package names.
            versions[package] = cv2.__version__ if package == 'opencv-python' else 'unknown'
    return versions
