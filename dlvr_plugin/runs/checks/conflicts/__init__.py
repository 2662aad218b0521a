"""Finds training options that are valid on their own, but useless or wrong together with the other options of a run.

The options may be invalid, because BasicSR's scripts also use these checks. So do forks that have another name or no
registries, which is why this package does not import BasicSR.
"""

from collections.abc import Iterable, Iterator

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.mistakes import report
from dlvr_plugin.options.yaml_reader import Problem, dotted
from dlvr_plugin.runs.checks.conflicts.ignored import find_ignored_by_recipe, find_ignored_options
from dlvr_plugin.runs.checks.conflicts.schedules import find_endless_tsa, find_idle_schedules
from dlvr_plugin.runs.checks.conflicts.setup import Setup
from dlvr_plugin.runs.checks.conflicts.weights import find_wrong_balance


def find_conflicts(setup: Setup) -> Iterator[Problem]:
    """Yield the errors and the warnings that follow from the option file alone."""
    yield from find_wrong_balance(setup)
    yield from find_idle_schedules(setup)
    yield from find_ignored_options(setup)


def find_start_conflicts(setup: Setup, *, is_loaded: bool = False) -> Iterator[Problem]:
    """Yield the errors of a run that does not resume, which ``--auto_resume`` decides only after the option check.

    ``is_loaded`` is True if a checkpoint has supplied all weights of the generator.
    """
    if not setup.path('resume_state'):
        yield from find_ignored_by_recipe(setup)
        if is_loaded and not setup.loads_strictly:
            yield from (each for each in find_endless_tsa(setup, is_loaded=True) if not each.is_harmless)


def enforce(setup: Setup, problems: Iterable[Problem], *, uses_plugin: bool) -> None:
    """Raise InvalidValueError for the first error that ``allow`` does not list, and log the other problems."""
    for each in problems:
        text = f'{dotted(each.key)} {each.message}'
        if each.is_harmless or not uses_plugin:
            get_logger().warning(text)
        elif each.check:
            report(setup.opt, each.check, text, InvalidValueError, stops=True)
        else:
            raise InvalidValueError(text)
