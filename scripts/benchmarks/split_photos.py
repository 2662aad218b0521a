"""Run quality/split_photos.py."""

from _moved import run

run(__name__, 'quality/split_photos.py')
