"""The root folder for experiments and results."""

import os
from pathlib import Path

AROUND_PACKAGE = Path(__file__).resolve().parents[2]


def project_root() -> Path:
    """Return the root folder for experiments and results.

    The ``DLVR_ROOT`` environment variable takes precedence. If it is not set, the repository root is used when running
    from a source checkout, and the working directory is used otherwise.
    """
    if os.environ.get('DLVR_ROOT'):
        return Path(os.environ['DLVR_ROOT']).resolve()
    return AROUND_PACKAGE if (AROUND_PACKAGE / 'setup.py').is_file() else Path.cwd()
