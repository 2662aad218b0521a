"""Run speed/restore_video.py."""

from _moved import run

run(__name__, 'speed/restore_video.py')
