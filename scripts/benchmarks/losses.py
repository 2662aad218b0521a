"""Run speed/losses.py."""

from _moved import run

run(__name__, 'speed/losses.py')
