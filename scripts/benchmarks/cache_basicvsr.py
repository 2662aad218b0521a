"""Run quality/cache_basicvsr.py."""

from _moved import run

run(__name__, 'quality/cache_basicvsr.py')
