"""An on-disk cache of metric values, so that repeated or resumed evaluations do not recompute them."""

import contextlib
import hashlib
import importlib.metadata
import json
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

import cv2

from dlvr_plugin.core.filesystem.files import append_line
from dlvr_plugin.core.filesystem.regular_files import read_regular
from dlvr_plugin.metrics import MetricSpec


class Journal:
    """A key-value cache of metric values, stored in an append-only JSON Lines file.

    One line is appended each time a chunk of frames has been evaluated. If ``path`` is None, the values are kept only
    in memory.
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
        """Return the metric values cached under ``key``, or None if the key is not in the cache."""
        return self._values.get(key)

    def add(self, values: Mapping[str, list[float | None]]) -> None:
        """Add metric values to the cache and append them to the cache file."""
        self._values.update(values)
        if self.path:
            try:
                append_line(self.path, json.dumps(dict(values)))
            except OSError as error:
                raise OSError(f'Failed to write the metric cache {self.path}: {error.strerror}.') from error


def _are_values(found: Any) -> bool:
    """Return True if an object loaded from the cache file is a list whose items are all numbers or None."""
    return isinstance(found, list) and all(value is None or type(value) in (int, float) for value in found)


def value_key(method: str, metric: str, frames: range, *inputs: Any) -> str:
    """Build the cache key for a metric on a range of frames. ``inputs`` is any other data that the values depend on."""
    return f'{method} {metric} {digest_of([frames.start, frames.stop, *inputs])}'


def digest_of(content: Any) -> str:
    """Return a hash of JSON-serializable data. The hash does not depend on the order of dictionary keys."""
    return hashlib.sha256(json.dumps(content, sort_keys=True).encode()).hexdigest()[:32]


def versions_of_metric(spec: MetricSpec) -> dict[str, str | int]:
    """Return the versions of a metric's implementation and of the packages and programs that it depends on."""
    tools = {name: version() for name, version in spec.tool_versions.items()}
    return {'metric': spec.version, **versions_of_packages(spec.packages), **tools}


def versions_of_packages(packages: Iterable[str]) -> dict[str, str]:
    """Return the installed version of each package, or 'unknown' for packages that are not found."""
    versions = {}
    for package in packages:
        try:
            versions[package] = importlib.metadata.version(package)
        except importlib.metadata.PackageNotFoundError:
            # OpenCV is distributed under several package names.
            versions[package] = cv2.__version__ if package == 'opencv-python' else 'unknown'
    return versions
