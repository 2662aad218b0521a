"""Run speed/step.py."""

from _moved import run

run(__name__, 'speed/step.py')
