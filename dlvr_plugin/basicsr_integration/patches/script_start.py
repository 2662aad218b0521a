"""Wraps ``parse_options``, which BasicSR's scripts call at startup, to hand the run to the ``scripts`` package.

Programs that merely import BasicSR therefore get no bug fixes and keep their behavior.
"""

import atexit
import functools
import sys
import warnings
from collections.abc import Callable
from typing import Any

from dlvr_plugin.basicsr_integration.patch import replace_everywhere
from dlvr_plugin.core.basicsr_api import from_basicsr, is_missing
from dlvr_plugin.core.run_resources import RUN_RESOURCES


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
    def start(root_path: Any, *args: Any, **kwargs: Any) -> Any:
        from dlvr_plugin.basicsr_integration.scripts.script_run import start_run

        return start_run(lambda root: parse_options(root, *args, **kwargs), root_path, sys._getframe(1))

    return start


def _ending_run(pipeline: Callable[..., Any]) -> Callable[..., Any]:
    def run(*args: Any, **kwargs: Any) -> Any:
        with RUN_RESOURCES:
            return pipeline(*args, **kwargs)

    return run


def _adapting_model(build_model: Callable[..., Any]) -> Callable[..., Any]:
    def build(opt: dict[str, Any]) -> Any:
        caller = sys._getframe(1)
        if caller.f_globals['__name__'].startswith('dlvr_plugin.'):
            return build_model(opt)
        from dlvr_plugin.basicsr_integration.scripts.script_run import build_without_start

        return build_without_start(build_model, opt, caller)

    return build
