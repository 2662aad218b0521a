"""Explains why a model cannot validate on a dataset, before the first validation or when it fails."""

import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Any

from dlvr_plugin.core.errors import FailedStepError
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.core.random_state import random_states_kept
from dlvr_plugin.core.wrappers import Function
from dlvr_plugin.options.set_names import repeats_earlier_set
from dlvr_plugin.runs.checks.loop_fit import explain_loop
from dlvr_plugin.runs.checks.network_fit import describe_output, explain_by_spec, trusted_spec
from dlvr_plugin.runs.checks.pairs import NUM_FRAMES, isolated, read_short_sample
from dlvr_plugin.runs.checks.step_errors import (
    describe_failed_network,
    explain_misfit,
    may_be_misfit,
)
from dlvr_plugin.runs.evaluation.own_loops import has_stock_loop
from dlvr_plugin.runs.evaluation.validation import repeat_start_warning

_PLAIN_TESTS = ('SRModel.test', 'VideoRecurrentModel.test')  # others may pad the frames, as SwinIRModel does


def find_misfit(model: Any, section: str, dataset: Any, *, is_padded: bool) -> str | None:
    """Return why a known model cannot validate on the first sample of a known dataset, without running the model."""
    if not (is_known_code(model) and is_known_code(dataset) and has_stock_loop(type(model))):
        return None
    opt, spec, dataset = model.opt, trusted_spec(model.opt), isolated(dataset)
    with random_states_kept():
        if (conflict := not is_padded and explain_loop(model, section, dataset)) or spec is None:
            return conflict or None
        sample = read_short_sample(dataset, 0, max(NUM_FRAMES, spec.min_frames))
    lq, gt, size = sample['lq'][None], sample.get('gt'), sample['lq'].shape[-2:]
    if problem := spec.takes != 'frame' and lq.dim() == 5 and explain_by_spec(opt, section, lq.shape):
        return problem
    if not is_padded and model.test.__qualname__ in _PLAIN_TESTS and any(each != spec.padded(each) for each in size):
        return (
            f'datasets.{section}: network_g requires a height and width that are a multiple of {spec.multiple} and at '
            f'least {spec.padded(1)}, got {size[0]}x{size[1]}. Crop the frames, or use type: ClipTestDataset.'
        )
    if gt is None or not (spec.scale and opt['val'].get('metrics')):
        return None
    return describe_output(opt, section, lq.shape, (gt.shape[-3], *(spec.scale * each for each in size)), gt.shape)


@contextmanager
def explaining_validation(model: Any, loaders: Mapping[str, Any], loader: Any, *, is_padded: bool) -> Iterator[None]:
    """Raise InvalidValueError if validation fails because of the options. The plugin's loop ``is_padded``."""
    earlier = id(vars(model).get('output'))
    try:
        yield
    except Exception as error:
        problem = None
        with suppress(Exception):  # a failed explanation must not hide the error
            (section,) = (key for key, each in loaders.items() if each is loader)
            # BasicSR's loops fail with any kind of exception on a sample of another kind.
            if not is_padded or may_be_misfit(model, error):
                problem = find_misfit(model, section, loader.dataset, is_padded=is_padded)
            spec = trusted_spec(model.opt)
            has_output = id(vars(model).get('output')) != earlier and not (spec and spec.padded(1) > 1)
            problem = problem or explain_misfit(model, error, section, has_output=has_output)
            problem = problem or describe_failed_network(model, error, section)
        if problem:
            raise FailedStepError(problem) from error
        raise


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
