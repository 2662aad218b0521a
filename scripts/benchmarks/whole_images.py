"""Run quality/compare_images.py."""

from _moved import run

run(__name__, 'quality/compare_images.py')
