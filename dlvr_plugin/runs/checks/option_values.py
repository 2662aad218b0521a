"""Static validation of options: wrong types, misspelled keys, and values that would only fail later in a run."""

import os
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import pairwise, product
from typing import Any

from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.core.mistakes import is_allowed, with_opt_out
from dlvr_plugin.core.registries import ARCH_REGISTRY
from dlvr_plugin.core.system import unused_gpu_problem
from dlvr_plugin.core.typed_values import show_number
from dlvr_plugin.options.locations import distinct_names
from dlvr_plugin.options.own_keys import resembles_option
from dlvr_plugin.options.registered import is_of_basicsr
from dlvr_plugin.options.run import run_options
from dlvr_plugin.options.run_options import DivergenceOptions
from dlvr_plugin.options.yaml_reader import Document, KeyPath, OptionsError, Problem, dotted, format_report, value_at
from dlvr_plugin.runs.checks.loss_options import find_certain_conflicts, find_doubtful_conflicts, find_loop_arguments
from dlvr_plugin.runs.checks.val_options import find_switched_off

_MAX_WORKERS_PER_CORE = 4
_MAX_BLOCKS, _MAX_CHANNELS = 10**4, 10**6  # per network
_WORKERS_ALWAYS_ALLOWED = 64  # regardless of the core count, because option files may target larger machines


def find_problems(
    opt: dict[str, Any], *, is_train: bool, num_gpu: int | None = None
) -> tuple[dict[str, Any], list[Problem]]:
    """Validate options without reading any data or weights. Pass ``num_gpu=None`` to skip the GPU count check.

    Returns:
        A tuple of the normalized options and a list of validation errors. Values are cast to their declared types
        (for example, ``!!float 5e3`` to an integer), and ``~`` in paths is expanded to the home directory.
    """
    checked, problems = check_types(opt, is_train=is_train)
    if all(each.check or each.is_loose for each in problems):  # a run may continue with these
        problems += [Problem(key, message) for key, message in _find_wrong_numbers(checked, num_gpu)]
        problems += [Problem(key, message, check='ignored_options') for key, message in _find_ignored(checked)]
        problems += [*find_loop_arguments(checked), *find_certain_conflicts(checked), *find_switched_off(checked)]
    return checked, [_with_opt_out(each) for each in problems if not (each.check and is_allowed(opt, each.check))]


def _with_opt_out(problem: Problem) -> Problem:
    return replace(problem, message=with_opt_out(problem.message, problem.check)) if problem.check else problem


def _find_wrong_numbers(opt: Mapping[str, Any], num_gpu: int | None) -> Iterator[tuple[KeyPath, str]]:
    wanted = opt.get('num_gpu')
    if num_gpu is not None and isinstance(wanted, int) and wanted > num_gpu:
        advice = f'only {num_gpu}. Set it to {num_gpu} or auto' if num_gpu else 'no usable GPU. Set it to 0 or auto'
        yield ('num_gpu',), f'is {wanted}, but this machine has {advice}. {unused_gpu_problem()}'.strip()
    limit = max(_MAX_WORKERS_PER_CORE * (os.cpu_count() or 1), _WORKERS_ALWAYS_ALLOWED)
    for phase, dataset in (opt.get('datasets') or {}).items():
        if isinstance(number := value_at(dataset, ('num_worker_per_gpu',)), int) and number > limit:
            yield (
                ('datasets', phase, 'num_worker_per_gpu'),
                f'must be at most {limit} on this machine, got {number}. Try one or two workers per CPU core.',
            )
    for name, network in opt.items():
        if str(name).startswith('network_') and isinstance(network, dict):
            yield from _check_sizes(name, network)
    if 'train' in opt:
        yield from _check_schedules(opt['train'])
    if val := opt.get('val'):
        yield from _check_best(val, opt['datasets'])


def _check_sizes(name: str, network: Mapping[str, Any]) -> Iterator[tuple[KeyPath, str]]:
    """Yield the sizes that would exhaust the memory, and those that BasicSR's networks pass to PyTorch unchecked."""
    arch = ARCH_REGISTRY.get(network['type']) if str(network.get('type')) in ARCH_REGISTRY else None
    for key, value in ((str(key), value) for key, value in network.items() if isinstance(value, int)):
        least, most = int(key == 'num_frame'), _MAX_BLOCKS if 'block' in key else _MAX_CHANNELS
        if value > most:
            yield (name, key), f'must be at most {most}, got {show_number(value)}.'
        elif value < least and key.startswith('num_') and arch and is_of_basicsr(arch) and is_known_code(arch):
            yield (name, key), f'must be at least {least} for {arch.__name__}, got {show_number(value)}.'


def _find_ignored(opt: Mapping[str, Any]) -> Iterator[tuple[KeyPath, str]]:
    """Yield the options that request something that another option switches off.

    An option that only configures an unused feature, such as ``strict_load_g`` without a checkpoint, is harmless.
    """
    if 'train' not in opt['datasets']:
        return

    def get(key: str) -> Any:
        return value_at(opt, tuple(key.split('.')))

    has_retries = get('train.divergence.max_rollbacks') not in (None, DivergenceOptions.max_rollbacks)
    has_val_set = any(str(each).startswith('val') for each in opt['datasets'])
    cases = {
        'logger.wandb.project': (
            not get('logger.use_tb_logger') and 'debug' not in opt['name'],
            'Weights & Biases receives its values from TensorBoard. Set logger.use_tb_logger: true',
        ),
        'train.divergence.max_rollbacks': (
            has_retries and get('train.divergence.policy') != 'rollback',
            'a divergence stops the run. Set train.divergence.policy: rollback',
        ),
        'train.compile': (
            get('train.compile') == ['net_t'] and 'network_t' not in opt,
            'it lists only net_t, and the model has no network_t. List net_g',
        ),
        'val.keep_best': (not has_val_set, 'the run has no validation set. Add datasets.val'),
    }
    for key, (is_off, reason) in cases.items():
        if is_off and get(key) is not None:
            yield tuple(key.split('.')), f'has no effect, because {reason}, or remove {key}.'


def _check_schedules(train: Mapping[str, Any]) -> Iterator[tuple[KeyPath, str]]:
    total, init_iters = int(train['total_iter']), train.get('init_t_iters') or 0
    for name, last in (('scheduler', total - init_iters), ('scheduler_t', total)):
        options = train.get(name) or {}
        key: KeyPath = ('train', name)
        for each in ('milestones', 'restarts'):
            if any(later < earlier for earlier, later in pairwise(options.get(each) or ())):
                yield (*key, each), f'must be in ascending order, got {options[each]}.'
        listed = 'periods' if 'periods' in options else 'restarts'
        numbers, weights = (len(options.get(each, (1,))) for each in (listed, 'restart_weights'))
        if options and numbers != weights:
            yield (*key, 'restart_weights'), f'must have as many entries as {listed} ({numbers}), got {weights}.'
        if (end := sum(options.get('periods', (last,)))) < last - 1:
            yield (*key, 'periods'), f'must cover all {last} iterations, but the periods add up to {end}.'


def _check_best(val: Mapping[str, Any], datasets: Mapping[str, Any]) -> Iterator[tuple[KeyPath, str]]:
    """Yield a validation error if ``val.keep_best`` refers to a metric or dataset that is not configured."""
    if not (wanted := val.get('keep_best')):
        return
    set_name, _, name = wanted.rpartition('/')
    metrics = val.get('metrics') or {}
    named = distinct_names({key: each for key, each in datasets.items() if isinstance(each, dict)})
    sets = [each for phase, each in named.items() if str(phase).startswith('val')]
    if name not in metrics or (set_name and set_name not in sets):
        yield (
            ('val', 'keep_best'),
            f'must be one of the metrics ({", ".join(metrics) or "none"}), or SET/METRIC with one of the validation '
            f'sets ({", ".join(map(str, sets)) or "none"}), got {wanted!r}.',
        )


def is_training(opt: dict[str, Any]) -> bool:
    """Return True if the options describe a training run rather than a test."""
    datasets = opt.get('datasets')
    return 'train' in opt or (isinstance(datasets, dict) and 'train' in datasets)


def check_types(opt: dict[str, Any], *, is_train: bool) -> tuple[dict[str, Any], list[Problem]]:
    """Check for unknown keys, missing keys and type errors, and return the normalized options and the errors found."""
    if found := find_training_set(opt, is_train=is_train):  # a test that is allowed to continue ignores these
        opt = {key: value for key, value in opt.items() if key not in ('train', 'deterministic')}
        opt['datasets'] = {key: value for key, value in opt['datasets'].items() if key != 'train'}
    checked = _check_keys(opt, found, is_train=is_train)
    _expand_home(checked)
    return checked, [each for each in found if not each.is_harmless]


def _check_keys(opt: dict[str, Any], found: list[Problem], *, is_train: bool) -> dict[str, Any]:
    """Apply the schema, and drop each top-level key that resembles no option with only a warning."""
    checked: dict[str, Any] = run_options(is_train).check(opt, (), found)
    for index, each in enumerate(found):
        if each.check == 'unknown_options' and len(each.key) == 1 and not resembles_option(opt, each.key[0]):
            found[index] = Problem(each.key, 'is not an option, and is ignored.', is_harmless=True)
            checked = {name: value for name, value in checked.items() if name != each.key[0]}
    return checked


def find_training_set(opt: Mapping[str, Any], *, is_train: bool) -> list[Problem]:
    """Return a problem if a test is given a training file."""
    message = (
        'this is a training file, so the test would score path.pretrain_network_g instead of the result of the '
        'training. Pass the matching test file to -opt.'
    )
    is_swapped = not is_train and value_at(opt, ('datasets', 'train')) is not None
    return [Problem(('datasets', 'train'), message, check='training_file')] * is_swapped


def find_unread_options(document: Document, *, is_train: bool) -> list[str]:
    """Return a warning for each option of BasicSR that the chosen class does not read."""
    found: list[Problem] = []
    _check_keys(document.value, found, is_train=is_train)
    return _report_warnings(document, found)


def find_warnings(document: Document, *, is_train: bool) -> list[str]:
    """Return a warning for each key and each loss in the option file that has no effect."""
    found: list[Problem] = []
    checked = _check_keys(document.value, found, is_train=is_train)
    return _report_warnings(document, [*found, *find_doubtful_conflicts(checked)])


def _report_warnings(document: Document, found: Sequence[Problem]) -> list[str]:
    return _report(document, [each for each in found if each.is_harmless and each.key not in document.anchors])


def check_options(document: Document, *, is_train: bool, num_gpu: int | None = None) -> dict[str, Any]:
    """Return the options of a parsed file cast to their declared types, or raise OptionsError with all problems."""
    checked, problems = find_problems(document.value, is_train=is_train, num_gpu=num_gpu)
    refuse(document, drop_anchors(document, problems, checked))
    return checked


def drop_anchors(document: Document, problems: Sequence[Problem], *options: dict[str, Any]) -> list[Problem]:
    """Remove the unknown top-level keys that define anchors from ``options``, and return the other problems."""
    anchors = [each for each in problems if each.check == 'unknown_options' and each.key in document.anchors]
    for each, opt in product(anchors, options):  # a loss there would seem to be unused
        opt.pop(str(each.key[0]), None)
    return [each for each in problems if each not in anchors]


def refuse(document: Document, problems: Sequence[Problem]) -> None:
    """Raise an OptionsError listing the given validation errors in line order, if there are any."""
    if problems:
        ordered = sorted(problems, key=lambda problem: _line(document.place(problem.key)))
        raise OptionsError(format_report(document.name, _report(document, ordered)), ordered)


def _report(document: Document, problems: Sequence[Problem]) -> list[str]:
    """Format each validation error as a line with its location and key, and remove duplicate lines."""
    lines = [f'{document.place(each.key)}: {dotted(each.key)}: {each.message}' for each in problems]
    return list(dict.fromkeys(lines))


def _line(place: str) -> tuple[bool, int]:
    """Return a sort key that orders errors by line number and puts errors in command-line overrides last."""
    number = place.rpartition(':')[-1]
    return (not number.isdigit() or place.startswith('--'), int(number) if number.isdigit() else 0)


def _expand_home(opt: dict[str, Any]) -> None:
    """Expand a leading ``~`` in paths to the home folder, as BasicSR does."""
    datasets = opt['datasets'] if isinstance(opt.get('datasets'), dict) else {}
    for section in (opt.get('path', {}), *datasets.values()):
        for key, value in section.items() if isinstance(section, dict) else ():
            is_path = str(key).startswith(('dataroot_', 'pretrain_network', 'resume_state', 'meta_info'))
            if is_path and isinstance(value, str):
                section[key] = os.path.expanduser(value)
