"""Run quality/clean_photos.py."""

from _moved import run

run(__name__, 'quality/clean_photos.py')
