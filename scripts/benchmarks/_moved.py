"""Runs the scripts in quality and speed under their released names."""

import runpy
import sys
from pathlib import Path


def run(name: str, script: str) -> None:
    """Run a script under this folder with the current arguments, if ``name`` is the main module's name."""
    if name != '__main__':
        return
    path = Path(__file__).resolve().parent / script
    sys.path.insert(0, str(path.parent))
    runpy.run_path(str(path), run_name='__main__')
