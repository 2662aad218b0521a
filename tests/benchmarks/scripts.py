"""Imports the benchmark scripts, which import each other by their bare names."""

import importlib
import sys
from unittest.mock import patch

from tests.helpers import REPOSITORY

BENCHMARKS = REPOSITORY / 'scripts/benchmarks'
QUALITY = BENCHMARKS / 'quality'


def import_script(name):
    with patch.object(sys, 'path', [str(QUALITY), *sys.path]):
        return importlib.import_module(name)
