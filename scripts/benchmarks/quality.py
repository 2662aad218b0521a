"""Run quality/restore_settings.py."""

from _moved import run

run(__name__, 'quality/restore_settings.py')
