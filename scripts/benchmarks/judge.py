"""Run quality/compare_crops.py."""

from _moved import run

run(__name__, 'quality/compare_crops.py')
