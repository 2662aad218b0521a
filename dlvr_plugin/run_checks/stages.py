"""The start check of a training or test run, for BasicSR's scripts and the ``dlvr`` commands.

It judges outcomes: the loaded tensors, the output for a few crops, the first validation frame and the first step. It
changes no weight, random state or sample order. It rejects only a run that has failed, or has loaded no tensor.

It calls only known code (see ``is_known_code``), and only observes the real calls of a user's code.
"""

import os
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from functools import partial
from typing import Any, Literal

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import CheckpointError, FailedStepError
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.core.random_state import random_states_kept
from dlvr_plugin.core.wrappers import Function, wrap
from dlvr_plugin.evaluation.own_loops import has_stock_loop
from dlvr_plugin.evaluation.validation import repeat_start_warning, try_validation
from dlvr_plugin.options.capabilities import capabilities_of
from dlvr_plugin.options.set_names import repeats_earlier_set
from dlvr_plugin.run_checks.loaded_tensors import describe_partial_loads, partial_loads
from dlvr_plugin.run_checks.loop_fit import explain_loop
from dlvr_plugin.run_checks.network_fit import describe_output, explain_by_spec, trusted_spec
from dlvr_plugin.run_checks.pairs import NUM_FRAMES, isolated, read_short_sample, training_pairs, validation_pairs
from dlvr_plugin.run_checks.starting_point import compare_pairs
from dlvr_plugin.run_checks.step_errors import (
    describe_failed_network,
    explain_misfit,
    may_be_misfit,
    report_broadcasts,
)
from dlvr_plugin.run_checks.step_watch import watch_first_steps

Pairs = Literal['none', 'known', 'all']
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
    ``model.start_conflicts``. ``model.explaining_validation(loader)`` explains the errors of the plugin's loop.

    Args:
        model: A BasicSR model.
        loaders: The validation or test loaders, by their key in ``datasets``.
        train_set: The training dataset, which is not read itself.
        pairs: The datasets on which the generator is compared with plain upscaling. Only a dry run may pass 'all',
            which also calls a user's generator and reads a user's datasets.
        has_own_loop: Whether the model validates with its own loop instead of the plugin's.
        trial_step: Runs a training step and undoes it. Without it, the first real steps are watched.
        naming: Returns a context manager that adds the location of an option section to errors.

    Raises:
        UserError: If the checkpoint supplies no tensor, or the first validation frame or the trial step fails.
    """
    model.start_warnings, model.start_conflicts = [], []
    opt, warn = model.opt, partial(_warn, model.start_warnings)
    # A user's script or model may load weights, convert the frames or call the networks in any way.
    is_known_script = capabilities_of(opt).has_safeguards
    is_known = is_known_script and is_known_code(model)
    with naming():
        with _optional('the loaded tensors', CheckpointError):
            for text in describe_partial_loads(model, is_known=is_known):
                warn(text)
        if opt['is_train']:
            _check_steps(model, trial_step)
    model.explaining_validation = partial(_explaining_validation, model, dict(loaders), is_padded=True)
    for section, loader in loaders.items():
        if not has_own_loop:
            guard = naming('datasets', section) if is_known_script else _optional(f'datasets.{section}')
            with guard, model.explaining_validation(loader):
                try_validation(model, loader, may_run_anything=pairs == 'all')
        elif is_known and opt['is_train']:
            with _optional(f'datasets.{section}'):
                if misfit := _find_misfit(model, section, loader.dataset, is_padded=False):
                    warn(f'{misfit} The first validation will fail.')
    if has_own_loop and loaders:
        model.validation = wrap(model.validation, partial(_validate_and_explain, model, dict(loaders)))
    if is_known:
        with _optional('the starting model'):
            datasets = {'train': train_set} if train_set is not None else {}
            datasets |= {section: loader.dataset for section, loader in loaders.items()}
            # One mismatch also causes the later ones, which would only name wrong causes.
            if mismatch := _check_options(model, datasets) or _compare_with_data(model, datasets, pairs):
                warn(mismatch)


@contextmanager
def _optional(subject: str, *intended: type[Exception]) -> Iterator[None]:
    """Skip a part of the check if it fails, because the run itself may work."""
    try:
        yield
    except intended:
        raise
    except Exception as error:
        get_logger().info(f'The start check skips {subject}: {error!r:.200}')


def _warn(found: list[str], text: str) -> None:
    found.append(text)
    get_logger().warning(text)


def _check_steps(model: Any, trial_step: Callable[[], object] | None) -> None:
    warnings, conflicts = model.start_warnings, model.start_conflicts
    with _optional('the first steps'):
        report_broadcasts(model, partial(_warn, conflicts), partial(_warn, warnings))
        watch_first_steps(model, is_strict=trial_step is not None)
    if trial_step is not None:
        num_logged = len(warnings)
        trial_step()
        for text in (*conflicts, *warnings[num_logged:]):  # the log is muted during that step
            get_logger().warning(text)


def _has_weights(opt: Mapping[str, Any]) -> bool:
    return bool(opt['path'].get('pretrain_network_g')) or opt['network_g'].get('type') == 'SpandrelNet'


def _check_options(model: Any, datasets: Mapping[str, Any]) -> str | None:
    """Return a mistake that is certain without any data, and that a static or flat scene would hide."""
    opt, net, spec = model.opt, model.get_bare_model(model.net_g), trusted_spec(model.opt)
    is_centered = datasets and all(map(is_known_code, datasets.values()))
    if spec and is_centered and (problem := spec.describe_off_center()):
        return problem
    if not opt['is_train'] and not _has_weights(opt) and is_known_code(net) and [*net.parameters()]:
        return 'path.pretrain_network_g is not set, so the test scores random weights. Set it to a checkpoint.'
    return None


def _compare_with_data(model: Any, datasets: Mapping[str, Any], pairs: Pairs) -> str | None:
    """Return the first mismatch between the inputs, the output of the starting model and the ground truth."""
    opt, net = model.opt, model.get_bare_model(model.net_g)
    if pairs == 'none' or opt['path'].get('resume_state') or opt.get('rank'):
        return None
    if not (_has_weights(opt) and 'g' not in partial_loads(model) and (pairs == 'all' or is_known_code(net))):
        net = None
    for section, dataset in datasets.items():
        with _optional(f'the comparison with datasets.{section}'):
            is_readable = pairs == 'all' or is_known_code(dataset)
            if is_readable and (net is not None or opt['datasets'][section].get('dataroot_lq')):
                sample = training_pairs if section == 'train' else validation_pairs
                for warning in compare_pairs(opt, section, sample(opt, dataset), net).warnings:
                    return warning
    return None


def _find_misfit(model: Any, section: str, dataset: Any, *, is_padded: bool) -> str | None:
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
def _explaining_validation(model: Any, loaders: Mapping[str, Any], loader: Any, *, is_padded: bool) -> Iterator[None]:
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
                problem = _find_misfit(model, section, loader.dataset, is_padded=is_padded)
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


def _validate_and_explain(model: Any, loaders: Mapping[str, Any], run: Function, /, *args: Any, **kwargs: Any) -> Any:
    loader = args[0] if args else kwargs.get('dataloader')
    dataset = getattr(loader, 'dataset', None)
    with _explaining_validation(model, loaders, loader, is_padded=False), _saving_apart(model.opt, dataset):
        result = run(*args, **kwargs)
    repeat_start_warning(model)
    return result
