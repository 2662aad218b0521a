"""The entry point of the checks of a training or test run. It lists them in the order in which a run reaches them.

1. Options, when the file has been read. The ``dlvr`` commands call ``check_options`` and ``find_warnings``
   (``option_values``, ``loss_options``). BasicSR's training script calls ``check_training_file`` (``script_checks``).
   If a file uses the plugin, BasicSR's unmodified scripts also stop at the errors of ``option_values``, unless custom
   code reads the option (``basicsr_integration.scripts.option_check``).
2. Data, when a dataset is built. The ``dlvr`` commands call ``build_checked_dataset``, and BasicSR's scripts call
   ``build_explained_dataset`` (``dataset_building``). Both check the list from ``data.samples`` (``sample_files``).
3. Weights, when the model has been built. ``check_start`` reports a checkpoint that fits only in part
   (``loaded_tensors``). Just before that, BasicSR's scripts report options without effect (``script_checks``,
   ``loss_options``).
4. The first step. ``check_start`` then takes a trial step (``trial_step``) or watches the real one, and tries the first
   validation frame. One handler explains a failure of either (``step_errors``). Last, ``check_start`` compares the
   starting model's output with the data (``starting_point``). During the first steps, the losses' inputs are checked
   (``loss_inputs``), and ``LossUse`` stops a run that does not use a loss (``loss_use``).

The manual calls ``check_start`` "the start check". It changes no weight, random state or sample order, and rejects only
a run that has failed or has a certain mistake. It calls only known code (see ``is_known_code``), and only observes the
real calls of a user's code.

The checks of how a run is launched stay with the code that launches it: ``check_launcher`` in ``options.arguments``,
``check_devices`` in ``core.system``, and ``reject_ignored_options`` in ``basicsr_integration.scripts``.
"""

from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext
from functools import partial
from typing import Any, Literal

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.core.wrappers import wrap
from dlvr_plugin.options.capabilities import capabilities_of
from dlvr_plugin.runs.checks.batch_fit import trusted_spec
from dlvr_plugin.runs.checks.dataset_building import build_checked_dataset, build_explained_dataset
from dlvr_plugin.runs.checks.loaded_tensors import describe_partial_loads, find_wrong_test_weights, partial_loads
from dlvr_plugin.runs.checks.loss_inputs import report_broadcasts
from dlvr_plugin.runs.checks.loss_options import check_conflicts
from dlvr_plugin.runs.checks.loss_use import LossUse
from dlvr_plugin.runs.checks.option_values import check_options, find_warnings
from dlvr_plugin.runs.checks.script_checks import (
    check_training_file,
    reject_misplaced_losses,
    warn_of_wrong_arguments,
)
from dlvr_plugin.runs.checks.start_crops import training_pairs, validation_pairs
from dlvr_plugin.runs.checks.starting_point import compare_pairs
from dlvr_plugin.runs.checks.step_errors import (
    explaining_validation,
    find_misfit,
    validate_and_explain,
    watch_first_steps,
)
from dlvr_plugin.runs.checks.verdicts import Mistake, reject_together
from dlvr_plugin.runs.evaluation.validation import try_validation

Pairs = Literal['none', 'known', 'all']
__all__ = [  # noqa: RUF022  in the order of the stages
    'check_options',
    'find_warnings',
    'check_training_file',
    'build_checked_dataset',
    'build_explained_dataset',
    'warn_of_wrong_arguments',
    'check_conflicts',
    'reject_misplaced_losses',
    'check_start',
    'Pairs',
    'LossUse',
]
_Naming = Callable[..., AbstractContextManager[Any]]


@contextmanager
def skipped_on_error(subject: str, *intended: type[Exception]) -> Iterator[None]:
    """Skip a part of the check if it fails, because the run itself may work."""
    try:
        yield
    except intended:
        raise
    except Exception as error:
        get_logger().info(f'The start check skips {subject}: {error!r:.200}')


def _has_weights(opt: Mapping[str, Any]) -> bool:
    return bool(opt['path'].get('pretrain_network_g')) or opt['network_g'].get('type') == 'SpandrelNet'


def find_option_mismatch(model: Any, datasets: Mapping[str, Any]) -> Iterator[Mistake]:
    """Yield the mistakes that are certain without any data, and that a static or flat scene would hide."""
    opt, net, spec = model.opt, model.get_bare_model(model.net_g), trusted_spec(model.opt)
    is_centered = datasets and all(map(is_known_code, datasets.values()))
    if spec and is_centered and (problem := spec.describe_off_center()):
        yield Mistake('wrong_frame', problem)
    if not opt['is_train'] and not _has_weights(opt) and is_known_code(net) and [*net.parameters()]:
        message = 'path.pretrain_network_g is not set, so the test would score random weights. Set it to a checkpoint.'
        yield Mistake('random_weights', message)


def compare_with_data(model: Any, datasets: Mapping[str, Any], pairs: Pairs) -> str | None:
    """Return the first mismatch between the inputs, the output of the starting model and the ground truth."""
    opt, net = model.opt, model.get_bare_model(model.net_g)
    if pairs == 'none' or opt['path'].get('resume_state') or opt.get('rank'):
        return None
    if not (_has_weights(opt) and 'g' not in partial_loads(model) and (pairs == 'all' or is_known_code(net))):
        net = None
    for section, dataset in datasets.items():
        with skipped_on_error(f'the comparison with datasets.{section}'):
            is_readable = pairs == 'all' or is_known_code(dataset)
            if is_readable and (net is not None or opt['datasets'][section].get('dataroot_lq')):
                sample = training_pairs if section == 'train' else validation_pairs
                for warning in compare_pairs(opt, section, sample(opt, dataset), net).warnings:
                    return warning
    return None


def check_start(
    model: Any,
    loaders: Mapping[str, Any],
    *,
    train_set: Any = None,
    pairs: Pairs = 'known',
    has_own_loop: bool = False,
    trial_step: Callable[[], object] | None = None,
    naming: _Naming = lambda *key: nullcontext(),
) -> None:
    """Check a newly built model against its checkpoint and data, log the warnings, and watch its first steps.

    The warnings are also stored in ``model.start_warnings``. ``model.explaining_validation(loader)`` explains the
    errors of the plugin's loop.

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
        UserError: If the weights or the restored frame are wrong, or the first validation frame or the trial step
            fails. With known code, all processes must therefore call this function.
    """
    model.start_warnings = []
    # A user's script or model may load weights, convert the frames or call the networks in any way.
    is_known = capabilities_of(model.opt).has_safeguards and is_known_code(model)
    with naming():
        _check_weights(model, is_known=is_known)
        if model.opt['is_train']:
            _check_first_step(model, trial_step)
    model.explaining_validation = partial(explaining_validation, model, dict(loaders), is_padded=True)
    if has_own_loop:
        _check_own_validation(model, loaders, is_known=is_known)
    else:
        _try_first_frames(model, loaders, naming, may_run_anything=pairs == 'all')
    if is_known:
        _check_starting_model(model, loaders, train_set, pairs, naming)


def _warn(found: list[str], text: str) -> None:
    found.append(text)
    get_logger().warning(text)


def _check_weights(model: Any, *, is_known: bool) -> None:
    with skipped_on_error('the loaded tensors', CheckpointError):
        for text in describe_partial_loads(model, is_known=is_known):
            _warn(model.start_warnings, text)
    if is_known and not model.opt['is_train']:
        found: list[Mistake] = []
        with skipped_on_error('the weights of the test'):
            found += find_wrong_test_weights(model) if is_known_code(model.get_bare_model(model.net_g)) else ()
        model.start_warnings += reject_together(model.opt, found)


def _check_first_step(model: Any, trial_step: Callable[[], object] | None) -> None:
    warnings = model.start_warnings
    with skipped_on_error('the first steps'):
        report_broadcasts(model, partial(_warn, warnings))
        watch_first_steps(model)
    if trial_step is not None:
        num_logged = len(warnings)
        trial_step()
        for text in warnings[num_logged:]:  # the log is muted during that step
            get_logger().warning(text)


def _try_first_frames(model: Any, loaders: Mapping[str, Any], naming: _Naming, *, may_run_anything: bool) -> None:
    is_known_script = capabilities_of(model.opt).has_safeguards
    for section, loader in loaders.items():
        guard = naming('datasets', section) if is_known_script else skipped_on_error(f'datasets.{section}')
        with guard, model.explaining_validation(loader):
            try_validation(model, loader, may_run_anything=may_run_anything)


def _check_own_validation(model: Any, loaders: Mapping[str, Any], *, is_known: bool) -> None:
    if is_known and model.opt['is_train']:
        for section, loader in loaders.items():
            with skipped_on_error(f'datasets.{section}'):
                if misfit := find_misfit(model, section, loader.dataset, is_padded=False):
                    _warn(model.start_warnings, f'{misfit} The first validation will fail.')
    if loaders:
        model.validation = wrap(model.validation, partial(validate_and_explain, model, dict(loaders)))


def _check_starting_model(
    model: Any, loaders: Mapping[str, Any], train_set: Any, pairs: Pairs, naming: _Naming
) -> None:
    datasets = {'train': train_set} if train_set is not None else {}
    found: list[Mistake] = []
    with skipped_on_error('the options of the generator'):
        datasets |= {section: loader.dataset for section, loader in loaders.items()}
        found += find_option_mismatch(model, datasets)
    with naming('network_g'):
        model.start_warnings += reject_together(model.opt, found)
    with skipped_on_error('the starting model'):
        # One mismatch also causes the later ones, which would only name wrong causes.
        if not found and (mismatch := compare_with_data(model, datasets, pairs)):
            _warn(model.start_warnings, mismatch)
