"""Restores a moved module and four moved functions, so that BasicSR and its derived projects remain importable.

``basicsr.data.degradations`` imports a module that torchvision 0.17 removed.
"""

import importlib.util
import sys
from types import ModuleType

_COLOR_FUNCTIONS = ('bgr2ycbcr', 'rgb2ycbcr', 'ycbcr2bgr', 'ycbcr2rgb')
_MOVED_MODULE = 'torchvision.transforms.functional_tensor'


def provide_moved_module() -> None:
    """Install a stub for the removed torchvision module, with the one function that BasicSR imports from it."""
    if _MOVED_MODULE in sys.modules or importlib.util.find_spec('torchvision') is None:
        return
    if importlib.util.find_spec(_MOVED_MODULE) is not None:
        return
    from torchvision.transforms.functional import rgb_to_grayscale

    module = ModuleType(_MOVED_MODULE, 'Stub for the module that torchvision 0.17 removed.')
    module.rgb_to_grayscale = rgb_to_grayscale  # type: ignore[attr-defined]
    sys.modules[_MOVED_MODULE] = module


def provide_moved_functions() -> None:
    """Restore the color conversion functions that BasicSR 1.4 moved out of ``matlab_functions``.

    HAT and other projects written for BasicSR 1.3 import them from there, and installing the plugin upgrades BasicSR.
    """
    old, new = (sys.modules.get(f'basicsr.utils.{name}') for name in ('matlab_functions', 'color_util'))
    for name in _COLOR_FUNCTIONS:
        if old is not None and not hasattr(old, name) and hasattr(new, name):
            setattr(old, name, getattr(new, name))
