"""Run speed/ncnn_loop.py."""

from _moved import run

run(__name__, 'speed/ncnn_loop.py')
