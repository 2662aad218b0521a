"""Run speed/degradations.py."""

from _moved import run

run(__name__, 'speed/degradations.py')
