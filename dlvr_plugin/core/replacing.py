"""A helper for monkey-patching a BasicSR function in every module that has imported it by name."""

import sys
from collections.abc import Callable
from typing import Any


def replace_everywhere(old: Callable[..., Any], new: Callable[..., Any]) -> None:
    """Replace the function ``old`` with ``new`` in every loaded BasicSR module that defines or imports it."""
    for module_name, module in list(sys.modules.items()):
        if module_name.startswith('basicsr') and getattr(module, old.__name__, None) is old:
            setattr(module, old.__name__, new)
