"""Run speed/training_loop.py."""

from _moved import run

run(__name__, 'speed/training_loop.py')
