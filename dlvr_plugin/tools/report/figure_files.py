"""The file names of a figure. This module imports quickly, so that a command can reject a wrong name at once."""

from pathlib import Path

from dlvr_plugin.core.errors import InvalidValueError

SUFFIXES = ('.png', '.pdf')


def check_suffix(path: Path) -> list[Path]:
    """Return the output paths of a figure. Raise InvalidValueError if the file extension is not supported.

    If ``path`` has no extension, the list contains both a PNG and a PDF path.
    """
    if not path.suffix:
        return [path.with_name(path.name + suffix) for suffix in SUFFIXES]
    if path.suffix.lower() not in SUFFIXES:
        raise InvalidValueError(
            f'{path}: the extension {path.suffix} is not supported. Use {" or ".join(SUFFIXES)}, or omit the '
            'extension to write both formats.'
        )
    return [path]
