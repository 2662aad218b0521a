"""The start check of a training or test run, for BasicSR's scripts and the ``dlvr`` commands.

It judges outcomes: the loaded tensors, the output for a few crops, the first validation frame and the first step. It
changes no weight, random state or sample order. It rejects only a run that has failed, or has loaded no tensor.
"""

import os
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext
from functools import partial
from typing import Any, Literal

import torch
from torch import nn

from dlvr_plugin.archs import spec_of
from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.random_state import random_states_kept
from dlvr_plugin.core.registries import DATASET_REGISTRY, is_of_plugin
from dlvr_plugin.evaluation.own_loops import has_stock_loop
from dlvr_plugin.evaluation.start.loop_fit import STOCK_TEST_SETS, explain_loop
from dlvr_plugin.evaluation.start.network_fit import explain_by_spec, explain_by_trial
from dlvr_plugin.evaluation.start.pairs import (
    NUM_FRAMES,
    Pair,
    isolated,
    read_short_sample,
    training_pairs,
    validation_pairs,
)
from dlvr_plugin.evaluation.start.starting_point import compare_pairs
from dlvr_plugin.evaluation.start.step_errors import may_be_misfit, report_broadcasts
from dlvr_plugin.evaluation.start.step_watch import VALIDATION_METHODS, has_stock_methods, is_stock, watch_first_steps
from dlvr_plugin.evaluation.validation import repeat_start_warning, try_validation
from dlvr_plugin.options.set_names import repeats_earlier_set
from dlvr_plugin.weights.loaded_tensors import describe_partial_loads, partial_loads

Pairs = Literal['none', 'known', 'all']
# Building or copying these again is cheap and has no side effects.
_KNOWN_TRAINING_SETS = (
    *('ClipDataset', 'PairedImageDataset', 'REDSDataset', 'REDSRecurrentDataset'),
    *('Vimeo90KDataset', 'Vimeo90KRecurrentDataset'),
)
_PLAIN_TESTS = ('SRModel.test', 'VideoRecurrentModel.test')  # others may pad the frames, as SwinIRModel does


def check_start(
    model: Any,
    loaders: Mapping[str, Any],
    *,
    train_set: Any = None,
    pairs: Pairs = 'known',
    has_own_loop: bool = False,
    trial_step: Callable[[], object] | None = None,
    naming: Callable[..., AbstractContextManager[Any]] = lambda *key: nullcontext(),
) -> None:
    """Check a newly built model against its checkpoint and data, log the warnings, and watch its first steps.

    The warnings are also stored in ``model.start_warnings``, and a loss that broadcasts over a ground-truth window in
    ``model.start_conflicts``.

    Args:
        model: A BasicSR model.
        loaders: The validation or test loaders, by their key in ``datasets``.
        train_set: The training dataset, which is not read itself.
        pairs: The datasets on which the generator is compared with plain upscaling. With 'known', custom datasets
            are not read, because that can change their later samples.
        has_own_loop: Whether the model validates with its own loop instead of the plugin's.
        trial_step: Runs a training step and undoes it. Without it, the first real steps are watched.
        naming: Returns a context manager that adds the location of an option section to errors.

    Raises:
        UserError: If the checkpoint supplies no tensor, or the first validation frame or the trial step fails.
    """
    model.start_warnings, model.start_conflicts = [], []
    with naming():
        for text in describe_partial_loads(model):
            _warn(model.start_warnings, text)
        if model.opt['is_train']:
            _check_steps(model, trial_step)
    validates_late = model.opt['is_train'] and has_stock_methods(model)
    for section, loader in loaders.items():
        if not has_own_loop:
            with naming('datasets', section), _explaining_validation(model, section, loader.dataset, is_padded=True):
                try_validation(model, loader)
        elif validates_late and _is_known(loader.dataset) and (misfit := _find_misfit(model, section, loader.dataset)):
            _warn(model.start_warnings, f'{misfit} The first validation will fail.')
    if has_own_loop and loaders:
        model.validation = partial(_validate_and_explain, model, model.validation, dict(loaders))
    has_generator = isinstance(vars(model).get('net_g'), nn.Module) and isinstance(model.opt.get('network_g'), Mapping)
    # One mismatch also causes the later ones, which would only name wrong causes.
    if has_generator and (mismatch := _check_options(model) or _compare_with_data(model, loaders, train_set, pairs)):
        _warn(model.start_warnings, mismatch)


def _warn(found: list[str], text: str) -> None:
    found.append(text)
    get_logger().warning(text)


def _check_steps(model: Any, trial_step: Callable[[], object] | None) -> None:
    warnings, conflicts = model.start_warnings, model.start_conflicts
    report_broadcasts(model, partial(_warn, conflicts), partial(_warn, warnings))
    watch_first_steps(model, is_strict=trial_step is not None)
    if trial_step is not None:
        num_logged = len(warnings)
        trial_step()
        for text in (*conflicts, *warnings[num_logged:]):  # the log is muted during that step
            get_logger().warning(text)


def _has_weights(opt: Mapping[str, Any]) -> bool:
    return bool(opt['path'].get('pretrain_network_g')) or opt['network_g'].get('type') == 'SpandrelNet'


def _check_options(model: Any) -> str | None:
    """Return a mistake that is certain without any data, and that a static or flat scene would hide."""
    opt, net = model.opt, model.get_bare_model(model.net_g)
    spec, types = spec_of(opt['network_g']), (each.get('type') for each in opt['datasets'].values())
    is_centered = any(each in DATASET_REGISTRY and is_stock(DATASET_REGISTRY.get(each)) for each in types)
    if spec and is_centered and (problem := spec.describe_off_center()):
        return problem
    is_stock_test = not opt['is_train'] and is_stock(type(model)) and is_stock(type(net))  # others may load themselves
    if is_stock_test and not _has_weights(opt) and [*net.parameters()]:
        return 'path.pretrain_network_g is not set, so the test scores random weights. Set it to a checkpoint.'
    return None


def _compare_with_data(model: Any, loaders: Mapping[str, Any], train_set: Any, pairs: Pairs) -> str | None:
    """Return the first mismatch between the inputs, the output of the starting model and the ground truth."""
    opt = model.opt
    if pairs == 'none' or opt['path'].get('resume_state') or opt.get('rank'):
        return None
    is_known = spec_of(opt['network_g']) is not None
    is_callable = has_stock_methods(model, *('feed_data', 'test') * is_known)  # these may convert the frames
    is_trained = _has_weights(opt) and 'g' not in partial_loads(model)
    net = model.get_bare_model(model.net_g) if is_trained and is_callable else None
    datasets = {key: each.dataset for key, each in loaders.items() if pairs == 'all' or _is_known(each.dataset)}
    samplers = {section: partial(_sample_validation_set, opt, dataset) for section, dataset in datasets.items()}
    if opt['is_train'] and (pairs == 'all' or opt['datasets']['train'].get('type') in _KNOWN_TRAINING_SETS):
        samplers = {'train': partial(training_pairs, opt, train_set), **samplers}
    for section, sample in samplers.items():
        try:
            if net is not None or opt['datasets'][section].get('dataroot_lq'):
                for warning in compare_pairs(opt, section, sample(), net).warnings:
                    return warning
        except Exception as error:  # custom classes may work well, although they cannot be called in this way
            get_logger().info(f'The start check skips the comparison with datasets.{section}: {error!r:.200}')
    return None


def _is_known(dataset: Any) -> bool:
    return is_of_plugin(type(dataset)) or type(dataset).__name__ in STOCK_TEST_SETS


def _readable(dataset: Any) -> Any:
    """Return a dataset that the check may read. A fork may have added a random generator to a stock class."""
    return dataset if is_of_plugin(type(dataset)) else isolated(dataset)


def _sample_validation_set(opt: Mapping[str, Any], dataset: Any) -> list[Pair]:
    return validation_pairs(opt, _readable(dataset))


def _find_misfit(model: Any, section: str, dataset: Any, *, is_padded: bool = False) -> str | None:
    """Return how the generator differs from the first sample of a validation set, or None if that is unknown."""
    try:
        spec = spec_of(model.opt['network_g'])
        with random_states_kept():
            sample = read_short_sample(_readable(dataset), 0, max(NUM_FRAMES, spec.min_frames if spec else 1))
        is_plain = not is_padded and has_stock_methods(model, *VALIDATION_METHODS) and has_stock_loop(type(model))
        if is_plain and (conflict := explain_loop(model, section, dataset, sample)):
            return conflict
        lq, gt = sample['lq'][None].to(model.device), sample['gt'][None] if torch.is_tensor(sample.get('gt')) else None
        if getattr(model, 'generator_type', None) == 'image' and lq.dim() == 5:  # the model selects the middle frame
            lq = lq[:, 0]
        elif is_padded and spec and (spec.takes == 'frame') != (lq.dim() == 4):  # so does the plugin's loop
            lq = lq[:, 0] if spec.takes == 'frame' else lq[:, None]
        gt = gt if (model.opt.get('val') or {}).get('metrics') else None
        net = model.get_bare_model(model.net_g)
        by_spec = explain_by_spec(model.opt, section, lq.shape)
        if by_spec or not (is_padded or model.test.__qualname__ in _PLAIN_TESTS):
            return by_spec
        return explain_by_trial(model.opt, section, net, lq, gt, is_padded=is_padded)
    except Exception:  # a failed explanation must neither stop the run nor hide its error
        return None


@contextmanager
def _explaining_validation(model: Any, section: str, dataset: Any, *, is_padded: bool) -> Iterator[None]:
    try:
        yield
    except Exception as error:
        # BasicSR's loops fail with any kind of exception on a sample of another kind.
        is_of_loop = not is_padded and isinstance(error, (LookupError, AttributeError, TypeError, NotImplementedError))
        is_of_loop &= has_stock_methods(model, *VALIDATION_METHODS)
        is_suspect = is_of_loop or may_be_misfit(model, error)
        if is_suspect and (problem := _find_misfit(model, section, dataset, is_padded=is_padded)):
            raise InvalidValueError(problem) from error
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


def _validate_and_explain(
    model: Any, validate: Callable[..., Any], loaders: Mapping[str, Any], /, *args: Any, **kwargs: Any
) -> Any:
    loader = args[0] if args else kwargs.get('dataloader')
    section = next((key for key, each in loaders.items() if each is loader), None)
    if section is None:
        return validate(*args, **kwargs)
    dataset = loaders[section].dataset
    with _explaining_validation(model, section, dataset, is_padded=False), _saving_apart(model.opt, dataset):
        result = validate(*args, **kwargs)
    repeat_start_warning(model)
    return result
