"""Records what a cached folder was computed from, so that a benchmark never reuses it for other inputs."""

from pathlib import Path

from dlvr_plugin.core.errors import DataError

ORIGIN = '.origin'  # the file with the digest of the inputs


def is_cached(folder: Path, origin: str) -> bool:
    """Return True if a folder exists. Raise DataError if it records another digest of its inputs than ``origin``."""
    if not folder.exists():
        return False
    if not (folder / ORIGIN).exists():
        print(f'Warning: {folder} does not record its inputs. If the clips or weights have changed, delete it.')
    elif (folder / ORIGIN).read_bytes() != origin.encode():
        raise DataError(f'{folder} was computed from other clips or weights. Delete it, or use a new output folder.')
    return True
