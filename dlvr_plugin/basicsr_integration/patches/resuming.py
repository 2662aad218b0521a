"""Patches for resuming: find the latest complete checkpoint on any device, and keep frozen layers frozen."""

from collections.abc import Callable
from typing import Any

from dlvr_plugin.basicsr_integration.patch import Patch
from dlvr_plugin.core.basicsr_api import from_basicsr
from dlvr_plugin.weights.training_state import load_resume_state

train = from_basicsr('train')
EDVRModel = from_basicsr('models.edvr_model', 'EDVRModel')
VideoRecurrentGANModel = from_basicsr('models.video_recurrent_gan_model', 'VideoRecurrentGANModel')
VideoRecurrentModel = from_basicsr('models.video_recurrent_model', 'VideoRecurrentModel')


def _keep_frozen(last_iter: str, is_frozen: Callable[[str], bool]) -> Callable[[Callable[..., Any]], Any]:
    """Return a decorator for ``optimize_parameters`` that keeps parameters frozen after training is resumed.

    BasicSR only freezes parameters in iteration 1, so a resumed run would otherwise start training them too early.

    Args:
        last_iter: The name of the model attribute that stores the iteration at which the parameters are unfrozen.
        is_frozen: A predicate that takes a parameter name and returns True if the parameter should be frozen.
    """

    def build(original: Callable[..., Any]) -> Callable[..., Any]:
        def optimize_parameters(self: Any, current_iter: int) -> None:
            first, self._has_stepped = not getattr(self, '_has_stepped', False), True
            if first and 1 < current_iter < (getattr(self, last_iter) or 0):
                for name, parameter in self.net_g.named_parameters():
                    if is_frozen(name):
                        parameter.requires_grad_(False)
            original(self, current_iter)

        return optimize_parameters

    return build


_STATE = 'resuming requires a CUDA device, and auto-resume searches the current folder and accepts incomplete files'
_EDVR = 'after resuming, EDVR no longer freezes the layers outside its fusion module'
_FLOW = 'after resuming, recurrent models no longer freeze their flow network'
_keep_fusion = _keep_frozen('train_tsa_iter', lambda name: 'fusion' not in name)
_keep_flow = _keep_frozen('fix_flow_iter', lambda name: 'spynet' in name or 'edvr' in name)
PATCHES = (
    Patch(_STATE, train, 'load_resume_state', '9f0a2c11735b9809', lambda broken: load_resume_state),
    Patch(_EDVR, EDVRModel, 'optimize_parameters', '136a5691a8d369d7', _keep_fusion),
    Patch(_FLOW, VideoRecurrentModel, 'optimize_parameters', '8a4f23e6f5540d5c', _keep_flow),
    Patch(_FLOW, VideoRecurrentGANModel, 'optimize_parameters', 'e082e3d871d3822e', _keep_flow),
)
