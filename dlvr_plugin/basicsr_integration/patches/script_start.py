"""Wraps ``parse_options``, which BasicSR's scripts call at startup, to hand the run to the ``scripts`` package.

BasicSR's ``train.py`` has no call that names the plugin, so this wrapper is the way in. It passes the script's stack
frame to ``start_run``, which needs the script's source and globals. Programs that merely import BasicSR never reach
it, so they get only the patches that ``registration`` installs.
"""

import atexit
import functools
import os
import sys
import warnings
from collections.abc import Callable
from pathlib import Path
from typing import Any

from dlvr_plugin.basicsr_integration.patch import replace_everywhere
from dlvr_plugin.core.basicsr_api import from_basicsr, is_missing
from dlvr_plugin.core.program import RUN_RESOURCES
from dlvr_plugin.core.wrappers import name_arguments, positional_names, with_arguments, wrap


@functools.cache
def install() -> None:
    """Hook into ``parse_options``, which BasicSR's scripts call at startup. Repeated calls have no effect."""
    # BasicSR's __init__ imports both scripts, so python -m warns of unpredictable behavior. It is harmless.
    warnings.filterwarnings('ignore', r"'basicsr\.(train|test)' found in sys\.modules", RuntimeWarning, 'runpy')
    parse_options = from_basicsr('utils.options', 'parse_options')
    build_model = from_basicsr('models', 'build_model')
    if not is_missing(parse_options):
        _replace(parse_options, _starting_run(parse_options))
        atexit.register(RUN_RESOURCES.close)  # a script that runs as __main__ has its own copy of the pipeline
        for name in ('train', 'test'):
            if pipeline := getattr(sys.modules.get(f'basicsr.{name}'), f'{name}_pipeline', None):
                _replace(pipeline, _ending_run(pipeline))
    elif not is_missing(build_model):  # before BasicSR 1.3.4, each script parsed its options itself
        _replace(build_model, _adapting_model(build_model))


def _replace(old: Callable[..., Any], new: Callable[..., Any]) -> None:
    replace_everywhere(old, functools.wraps(old)(new))
    # A script may have imported the function before it imported the plugin.
    if getattr(sys.modules['__main__'], old.__name__, None) is old:
        setattr(sys.modules['__main__'], old.__name__, new)


def _starting_run(parse_options: Callable[..., Any]) -> Callable[..., Any]:
    def start(*args: Any, **kwargs: Any) -> Any:
        from dlvr_plugin.basicsr_integration.scripts.script_run import start_run

        name, given = _find_root(parse_options, args, kwargs)

        def parse(root: str) -> Any:
            changed = {name: root} if Path(root) != Path(given) else {}
            return with_arguments(parse_options, args, kwargs, **changed)()

        return start_run(parse, given, sys._getframe(1))

    return start


def _find_root(parse_options: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]) -> tuple[str, Any]:
    """Return the name and the value of the argument with the root folder, which a fork may have renamed or removed."""
    arguments = name_arguments(parse_options, args) | kwargs
    for name in ('root_path', *positional_names(parse_options)[:1], '0'):
        if isinstance(arguments.get(name), (str, os.PathLike)):
            return name, arguments[name]
    return '', Path.cwd()


def _ending_run(pipeline: Callable[..., Any]) -> Callable[..., Any]:
    def run(*args: Any, **kwargs: Any) -> Any:
        with RUN_RESOURCES:
            return pipeline(*args, **kwargs)

    return run


def _adapting_model(build_model: Callable[..., Any]) -> Callable[..., Any]:
    def build(*args: Any, **kwargs: Any) -> Any:
        caller = sys._getframe(1)
        if caller.f_globals['__name__'].startswith('dlvr_plugin.'):
            return build_model(*args, **kwargs)
        from dlvr_plugin.basicsr_integration.scripts.script_run import build_without_start

        def adapt(original: Callable[..., Any], opt: Any, /, *others: Any, **named: Any) -> Any:
            return build_without_start(lambda given: original(given, *others, **named), opt, caller)

        return wrap(build_model, adapt)(*args, **kwargs)

    return build
