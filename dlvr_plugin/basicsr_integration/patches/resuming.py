"""Patches for resuming: find the latest complete checkpoint on any device, and keep option files and frozen layers."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

from basicsr.utils.dist_util import master_only

from dlvr_plugin.basicsr_integration.patch import Patch
from dlvr_plugin.core.basicsr_api import from_basicsr
from dlvr_plugin.runs.training.processes import check_same_start
from dlvr_plugin.runs.training.protocols import WARM_UPS
from dlvr_plugin.runs.training.resume import keep_option_file
from dlvr_plugin.weights.training_state import load_resume_state, states_in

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
            end = getattr(self, last_iter) or 0  # BasicSR never unfreezes if this is negative or 1
            if first and current_iter > 1 and end and not 1 < end <= current_iter:
                for name, parameter in self.net_g.named_parameters():
                    if is_frozen(name):
                        parameter.requires_grad_(False)
            original(self, current_iter)

        return optimize_parameters

    return build


def _load_common_state(opt: dict[str, Any]) -> dict[str, Any] | None:
    state = load_resume_state(opt)
    check_same_start(state['iter'] if state else 0, opt['path']['experiments_root'])
    return state


@master_only
def _keep_option_file(opt_file: str, experiments_root: str) -> None:
    source, folder = Path(opt_file), Path(experiments_root)
    for name in ('models', 'training_states'):  # they are missing if the run resumes from another run's state
        (folder / name).mkdir(parents=True, exist_ok=True)
    last_iter = next((int(each.stem) for each in states_in(folder / 'training_states')), 0)
    keep_option_file(source.read_bytes(), folder / source.name, last_iter)


_COPY = 'resuming overwrites the earlier option file, and fails if it is given that file'
_STATE = 'resuming requires a CUDA device, and auto-resume searches the current folder and accepts incomplete files'
_EDVR = 'after resuming, EDVR no longer freezes the layers outside its fusion module'
_FLOW = 'after resuming, recurrent models no longer freeze their flow network'
_keep_fusion, _keep_flow = _keep_frozen(*WARM_UPS['tsa_iter']), _keep_frozen(*WARM_UPS['fix_flow'])
PATCHES = (
    Patch.of_stock(_STATE, train, 'load_resume_state', lambda broken: _load_common_state),
    Patch.of_stock(_COPY, train, 'copy_opt_file', lambda broken: _keep_option_file),
    Patch.of_stock(_EDVR, EDVRModel, 'optimize_parameters', _keep_fusion),
    Patch.of_stock(_FLOW, VideoRecurrentModel, 'optimize_parameters', _keep_flow),
    Patch.of_stock(_FLOW, VideoRecurrentGANModel, 'optimize_parameters', _keep_flow),
)
