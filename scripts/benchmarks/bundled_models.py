"""Run speed/bundled_models.py."""

from _moved import run

run(__name__, 'speed/bundled_models.py')
