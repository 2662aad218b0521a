"""Run quality/compare_clips.py."""

from _moved import run

run(__name__, 'quality/compare_clips.py')
