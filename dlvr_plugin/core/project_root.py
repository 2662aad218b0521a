"""The root folder for experiments and results."""

import os
from pathlib import Path

AROUND_PACKAGE = Path(__file__).resolve().parents[2]


def project_root() -> Path:
    """Return the root folder for experiments and results.

    This is ``DLVR_ROOT`` if that environment variable is set. Otherwise, it is the source checkout that contains the
    package, or the current folder if the package is not in a checkout.
    """
    if os.environ.get('DLVR_ROOT'):
        return Path(os.environ['DLVR_ROOT']).resolve()
    return AROUND_PACKAGE if (AROUND_PACKAGE / 'setup.py').is_file() else Path.cwd()
