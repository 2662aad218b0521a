"""Run speed/metrics.py."""

from _moved import run

run(__name__, 'speed/metrics.py')
