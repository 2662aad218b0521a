"""Imports the benchmark scripts, which import each other by their bare names."""

import importlib
import sys

from tests.helpers import REPOSITORY
from tests.own_classes import forgetting_classes

BENCHMARKS = REPOSITORY / 'scripts/benchmarks'
QUALITY = BENCHMARKS / 'quality'


def import_script(name):
    """Import a script without leaving the classes of basicvsr_cache.py registered, because other tests load them."""
    with forgetting_classes(REPOSITORY / 'options/published'):
        sys.path.insert(0, str(QUALITY))
        script = importlib.import_module(name)
    sys.modules.pop('cache_basicvsr', None)  # it imports those classes
    return script
