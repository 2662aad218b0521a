"""Watches the first training steps of a model, until one has succeeded that computes the generator's losses."""

from typing import Any

import torch

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.random_state import random_states_kept
from dlvr_plugin.core.registries import LOSS_REGISTRY, is_of_plugin
from dlvr_plugin.evaluation.start.step_errors import explain_shapes, explaining_step_errors
from dlvr_plugin.losses.target_windows import is_window_of
from dlvr_plugin.weights.held_losses import learned_losses_of

# Forks add their classes to BasicSR's package, so the module does not identify these.
_STOCK_MODELS = (
    *('BaseModel', 'SRModel', 'SRGANModel', 'ESRGANModel', 'SwinIRModel', 'RealESRGANModel', 'RealESRNetModel'),
    *('VideoBaseModel', 'EDVRModel', 'VideoGANModel', 'VideoRecurrentModel', 'VideoRecurrentGANModel'),
)
_STOCK_LOSSES = ('L1Loss', 'MSELoss', 'CharbonnierLoss', 'PerceptualLoss')
VALIDATION_METHODS = ('feed_data', 'test', 'validation', 'dist_validation', 'nondist_validation')


def is_stock(definition: Any) -> bool:
    """Return True if a class or function belongs to BasicSR or the plugin."""
    return str(getattr(definition, '__module__', '')).startswith(('basicsr.', 'dlvr_plugin.'))


def has_stock_methods(model: Any, *chosen: str) -> bool:
    """Return True if no custom class overrides these methods, or else any that lead from a sample to the losses."""
    names = {*chosen} or {'optimize_parameters', *VALIDATION_METHODS}
    own = (each for each in type(model).__mro__ if not (is_of_plugin(each) or each.__name__ in _STOCK_MODELS))
    return not any(names & vars(each).keys() for each in own)


def watch_first_steps(model: Any, *, is_strict: bool) -> None:
    """Wrap ``optimize_parameters`` to explain its errors.

    With ``is_strict``, also reject a step that succeeds only by broadcasting one ground-truth frame over a clip.
    """
    step, has_succeeded, is_first = model.optimize_parameters, False, True

    def optimize_parameters(*args: Any, **kwargs: Any) -> Any:
        nonlocal has_succeeded, is_first
        if has_succeeded:
            return step(*args, **kwargs)
        with explaining_step_errors(model) as losses:
            result = step(*args, **kwargs)
            has_succeeded = bool(losses.keys() - {'gan_opt'})
            if is_first and not has_succeeded:
                _try_later_losses(model)
        is_first = False
        if is_strict and (problem := explain_shapes(model)) and not (losses and is_window_of(model.output, model.gt)):
            raise InvalidValueError(problem)
        return result

    model.optimize_parameters = optimize_parameters


@torch.no_grad()
def _try_later_losses(model: Any) -> None:
    """Call the losses without a state that a model will use only after the phase in which T is trained."""
    parts, train = vars(model), model.opt['train']
    is_waiting = parts.get('generator_iter', 1) < 1 and (train.get('init_t_iters') or 0) < train['total_iter']
    # A GAN model may reshape the frames for its losses.
    if not is_waiting or not has_stock_methods(model) or 'cri_gan' in parts or not torch.is_tensor(model.output):
        return
    learned = [*learned_losses_of(model).values()]
    with random_states_kept():
        for name in ('cri_pix', 'perceptual_loss'):
            kind = type(loss := parts.get(name))
            # An unregistered wrapper may need the state of its model's step, as in FRVSRModel.
            is_known = kind.__name__ in (LOSS_REGISTRY if is_of_plugin(kind) else _STOCK_LOSSES)
            if callable(loss) and is_known and loss not in learned:
                result = loss(model.output, model.gt)
                if name == 'perceptual_loss':
                    _, _ = result  # as BasicSR's step does
