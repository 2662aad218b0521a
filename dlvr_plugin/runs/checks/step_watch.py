"""Puts the first training steps and the validations of a model under the handler in ``step_errors``."""

import os
from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import Any

import torch

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.core.random_state import random_states_kept
from dlvr_plugin.core.registries import LOSS_REGISTRY
from dlvr_plugin.core.wrappers import Function, wrap
from dlvr_plugin.losses.target_windows import is_window_of
from dlvr_plugin.options.set_names import repeats_earlier_set
from dlvr_plugin.runs.checks.loss_fit import explain_shapes, recording_losses
from dlvr_plugin.runs.checks.step_errors import explaining_failure
from dlvr_plugin.runs.evaluation.validation import repeat_start_warning
from dlvr_plugin.weights.held_losses import learned_losses_of


def watch_first_steps(model: Any, *, is_strict: bool) -> None:
    """Wrap ``optimize_parameters`` to explain its errors, until a step has computed the generator's losses.

    With ``is_strict``, also reject a known model's step that broadcasts one ground-truth frame over a clip.
    """
    has_succeeded, is_first, is_known = False, True, is_known_code(model)

    def watch(step: Function, /, *args: Any, **kwargs: Any) -> Any:
        nonlocal has_succeeded, is_first
        if has_succeeded:
            return step(*args, **kwargs)
        with recording_losses(model) as losses, explaining_failure(model, results=losses):
            result = step(*args, **kwargs)
            has_succeeded = bool(losses.keys() - {'gan_opt'})
            if is_first and is_known and not has_succeeded:
                _try_later_losses(model)
        is_first, problem = False, is_strict and is_known and explain_shapes(model)
        if problem and not (losses and is_window_of(model.output, model.gt)):
            raise InvalidValueError(problem)
        return result

    model.optimize_parameters = wrap(model.optimize_parameters, watch)


@torch.no_grad()
def _try_later_losses(model: Any) -> None:
    """Call the losses without a state that a model will use only after the phase in which T is trained."""
    parts, train = vars(model), model.opt['train']
    is_waiting = parts.get('generator_iter', 1) < 1 and (train.get('init_t_iters') or 0) < train['total_iter']
    # A GAN model may reshape the frames for its losses.
    if not is_waiting or 'cri_gan' in parts or not torch.is_tensor(model.output):
        return
    learned = set(learned_losses_of(model).values())
    with random_states_kept():
        for name in ('cri_pix', 'perceptual_loss'):
            # An unregistered wrapper may need the state of its model's step, as in FRVSRModel.
            is_plain = type(loss := parts.get(name)).__name__ in LOSS_REGISTRY and is_known_code(loss)
            if is_plain and isinstance(loss, torch.nn.Module) and learned.isdisjoint(loss.modules()):
                result = loss(model.output, model.gt)
                if name == 'perceptual_loss':
                    _, _ = result  # as BasicSR's step does


def explaining_validation(
    model: Any, loaders: Mapping[str, Any], loader: Any, *, is_padded: bool
) -> AbstractContextManager[None]:
    """Return the handler for a validation on one of ``loaders``. The plugin's loop ``is_padded``."""
    for section, each in loaders.items():
        if each is loader:
            return explaining_failure(model, section, dataset=getattr(loader, 'dataset', None), is_padded=is_padded)
    return nullcontext()


@contextmanager
def _saving_apart(opt: Mapping[str, Any], dataset: Any) -> Iterator[None]:
    """Give a set its own folder if it would replace another's images, because SRModel omits its name in training."""
    name, paths = str(getattr(dataset, 'opt', {}).get('name')), opt['path']
    if not (opt['is_train'] and repeats_earlier_set(opt['datasets'], name) and (root := paths.get('visualization'))):
        yield
        return
    paths['visualization'] = os.path.join(root, name)
    try:
        yield
    finally:
        paths['visualization'] = root


def validate_and_explain(model: Any, loaders: Mapping[str, Any], run: Function, /, *args: Any, **kwargs: Any) -> Any:
    """Run a model's own ``validation`` method, explain its errors, and repeat the warnings of the start check."""
    loader = args[0] if args else kwargs.get('dataloader')
    dataset = getattr(loader, 'dataset', None)
    with explaining_validation(model, loaders, loader, is_padded=False), _saving_apart(model.opt, dataset):
        result = run(*args, **kwargs)
    repeat_start_warning(model)
    return result
