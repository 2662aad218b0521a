"""Run speed/loader.py."""

from _moved import run

run(__name__, 'speed/loader.py')
