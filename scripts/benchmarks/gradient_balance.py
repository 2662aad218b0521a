"""Run quality/gradient_balance.py."""

from _moved import run

run(__name__, 'quality/gradient_balance.py')
