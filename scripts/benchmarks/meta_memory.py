"""Run speed/meta_memory.py."""

from _moved import run

run(__name__, 'speed/meta_memory.py')
