"""Run speed/deformable_conv.py."""

from _moved import run

run(__name__, 'speed/deformable_conv.py')
