"""Runtime patches for BasicSR's training and test scripts.

Argument parsing, output paths and the start check are always patched in. The data order, the validation loop and the
safeguards are only added if the option file uses the plugin.

``start_run`` runs inside the script's call of ``parse_options``. It replaces names such as ``build_model`` in the
script's globals, so the script's next calls lead to the methods of ``_ScriptRun`` or ``_PlainRun``. The end of the run
restores those names.

The safeguards rely on the exact order of the calls in BasicSR's loop. ``_inspect_script`` therefore compares the hash
of the calling function with BasicSR's. One edited statement in a fork's loop switches them off, and the log says so.
"""

import re
import sys
from collections.abc import Callable, Sequence
from contextlib import ExitStack, nullcontext
from dataclasses import replace
from functools import partial
from pathlib import Path
from types import FrameType, FunctionType
from typing import Any
from weakref import WeakKeyDictionary

from dlvr_plugin.basicsr_integration.bug_fixes import bug_fixes, fix_bugs
from dlvr_plugin.basicsr_integration.hidden_fork import describe_hidden_script
from dlvr_plugin.basicsr_integration.patch import log_skipped
from dlvr_plugin.basicsr_integration.patches import loss_states, speedups, unused_losses
from dlvr_plugin.basicsr_integration.scripts.command_line import (
    CommandLine,
    adapt_argument,
    drop_empty_datasets,
    parsing_sections,
    reading_utf8,
)
from dlvr_plugin.basicsr_integration.scripts.guarded_training import GuardedTraining
from dlvr_plugin.basicsr_integration.scripts.option_check import check_allow, check_duplicates, check_script_options
from dlvr_plugin.basicsr_integration.scripts.plugin_options import (
    read_run_options,
    reject_ignored_options,
    types_in,
    uses_plugin,
)
from dlvr_plugin.basicsr_integration.scripts.run_folders import (
    PinnedOptions,
    accepting_lists_of_roots,
    apply_given_root,
    choose_root,
    following_inputs,
    lock_run_folder,
    planning_undo,
)
from dlvr_plugin.basicsr_integration.scripts.script_errors import shorten_user_errors
from dlvr_plugin.core.basicsr_api import get_logger, hash_source, source_of
from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.core.log import open_script_log
from dlvr_plugin.core.mistakes import is_allowed, with_opt_out
from dlvr_plugin.core.program import RUN_RESOURCES, close_with_caller
from dlvr_plugin.core.stock_functions import stock_hash
from dlvr_plugin.core.system import check_devices, describe_devices, requesting_gpus, resolve_devices
from dlvr_plugin.core.user_modules import load_user_classes
from dlvr_plugin.core.wrappers import Function, wrap
from dlvr_plugin.data.clip_test_dataset import disable_clip_caches
from dlvr_plugin.options.arguments import check_launcher
from dlvr_plugin.options.capabilities import Capabilities, capabilities_of, decide_capabilities
from dlvr_plugin.options.given_options import GivenOptions
from dlvr_plugin.options.locations import find_existing_lmdbs, resolve_output_paths
from dlvr_plugin.runs.checks.loss_inputs import fit_loss_inputs
from dlvr_plugin.runs.checks.loss_sections import find_loss_sections
from dlvr_plugin.runs.checks.script_checks import explaining_loss_options
from dlvr_plugin.runs.checks.stages import (
    Pairs,
    build_explained_dataset,
    check_conflicts,
    check_start,
    check_training_file,
    reject_misplaced_losses,
    warn_of_wrong_arguments,
)
from dlvr_plugin.runs.evaluation.measuring import load_metrics
from dlvr_plugin.runs.evaluation.validation import validate_in_place_of
from dlvr_plugin.runs.training.freezing import finish_freezing
from dlvr_plugin.runs.training.precision import chosen_algorithms
from dlvr_plugin.runs.training.progress import init_wandb_logger
from dlvr_plugin.runs.training.updates import FiniteTensors
from dlvr_plugin.weights.held_losses import learned_losses_of
from dlvr_plugin.weights.training_state import remove_old_states

_STOCK_TRAINING_LOOP = stock_hash('train_pipeline')
_STOCK_TEST_LOOP, _STOCK_WANDB = stock_hash('test_pipeline'), stock_hash('init_wandb_logger')
_STOCK_SAMPLER = stock_hash('EnlargedSampler.__iter__')
_ORIGINALS: WeakKeyDictionary[Function, Function] = WeakKeyDictionary()  # by the wrapper in a script's globals


def start_run(parse: Callable[[str], Any], script_root: str | Path, pipeline: FrameType) -> Any:
    """Parse the options with BasicSR's parser and apply the plugin's patches to the calling script.

    Args:
        parse: A wrapper around BasicSR's ``parse_options`` that takes the root folder.
        script_root: The root folder that the script passed to ``parse_options``.
        pipeline: The stack frame of the function that called ``parse_options``.

    Returns:
        The return value of ``parse``, which is ``(opt, args)``, or just ``opt`` in older BasicSR versions.

    Raises:
        InvalidValueError: If a distributed launch is missing ``--launcher``, or an option requires ``dlvr train``.
        OptionsError: If the option file exceeds a limit, or uses the plugin and is invalid.
    """
    RUN_RESOURCES.close()
    shorten_user_errors()
    given = CommandLine.read(sys.argv[1:])
    sys.argv[1:] = map(adapt_argument, map(given.with_colons, sys.argv[1:]))
    script = pipeline.f_globals
    restore_functions(script)
    RUN_RESOURCES.callback(restore_functions, script)
    _patch_basicsr(script)
    root = choose_root(script_root)
    with accepting_lists_of_roots(), reading_utf8(), parsing_sections(given), requesting_gpus(given.num_gpu):
        parsed = parse(str(root))
    opt, *rest = parsed if isinstance(parsed, tuple) else (parsed,)
    check_launcher(is_distributed=opt['dist'])
    if hash_source(pipeline.f_code) == _STOCK_TRAINING_LOOP:
        check_training_file(opt)
    if root != Path(script_root):
        opt = PinnedOptions({**opt, 'root_path': str(root)})
    if rest:
        drop_empty_datasets(opt)
        apply_given_root(opt, getattr(rest[0], 'opt', ''), getattr(rest[0], 'force_yml', None) or [])
    warnings = resolve_devices(opt, given.num_gpu, checks=False)
    RUN_RESOURCES.enter_context(requesting_gpus(opt.get('num_gpu')))
    load_user_classes(opt.get('imports') or ())
    capabilities = RUN_RESOURCES.enter_context(_inspect_script(opt, pipeline).in_effect())
    if capabilities.has_safeguards:  # a fork may parse its options in a function that returns at once
        close_with_caller(pipeline)
    warnings += _check_any_script(opt, given, capabilities)
    checked = None
    if capabilities.uses_plugin and capabilities.has_safeguards:
        checked, doubts = check_script_options(opt, rest[0], root, script.get(pipeline.f_code.co_name))
        warnings += doubts
    reject_ignored_options(opt, capabilities)
    _choose_default_weights(opt)
    run = _PlainRun(opt, capabilities, warnings=warnings)
    if capabilities.uses_plugin:
        notes = resolve_output_paths(opt, root) + find_existing_lmdbs(opt)
        disable_clip_caches(opt)
        run = _ScriptRun(opt, capabilities, notes=notes, warnings=warnings)
        if checked is not None:
            run.guard(checked)
    _adapt(
        script,
        {
            'get_root_logger': partial(open_script_log, hides_listings=checked is not None),
            'make_exp_dirs': partial(_make_folders, rest[0] if rest else None, run.undo),
            'build_dataset': partial(build_explained_dataset, run_options=opt),
        },
    )
    if capabilities.uses_plugin or 'build_model' in script:
        run.adapt(script)
    return (opt, *rest) if isinstance(parsed, tuple) else opt


def build_without_start(build_model: Callable[..., Any], opt: dict[str, Any], pipeline: FrameType) -> Any:
    """Build the model for older BasicSR scripts, which parse options themselves instead of using ``parse_options``."""
    if not uses_plugin(opt):
        return build_model(opt)
    _choose_default_weights(opt)
    shorten_user_errors()
    _patch_basicsr(pipeline.f_globals)
    load_user_classes(opt.get('imports') or ())
    reject_ignored_options(opt, capabilities := _inspect_script(opt, pipeline))
    _check_any_script(opt, CommandLine.read(sys.argv[1:]), capabilities)
    with capabilities.in_effect():
        return _ScriptRun(opt, capabilities).build_model(build_model, opt)


def _check_any_script(opt: dict[str, Any], given: CommandLine, capabilities: Capabilities) -> list[str]:
    """Stop at the mistakes that are certain even in a modified script, and return the warnings."""
    if capabilities.uses_plugin:
        check_allow(opt)
        if not is_allowed(opt, 'other_basicsr') and (problem := describe_hidden_script()):
            raise InvalidValueError(with_opt_out(problem, 'other_basicsr'))
    return check_duplicates(given, uses_plugin=capabilities.uses_plugin)


def _inspect_script(opt: dict[str, Any], pipeline: FrameType) -> Capabilities:
    script = pipeline.f_globals
    capabilities = decide_capabilities(opt, source_of(sys.modules.get(script['__name__'])))
    return replace(
        capabilities,
        uses_plugin=bool(capabilities.loop_options) or uses_plugin(opt),
        has_safeguards=hash_source(pipeline.f_code) in (_STOCK_TRAINING_LOOP, _STOCK_TEST_LOOP),
        has_data_order=hash_source(getattr(script.get('EnlargedSampler'), '__iter__', None)) == _STOCK_SAMPLER,
        has_wandb_setup=hash_source(script.get('init_wandb_logger')) == _STOCK_WANDB,
    )


def _choose_default_weights(opt: dict[str, Any]) -> None:
    """Keep BasicSR's default, ``params``, unless the model or the generator is a class of the plugin.

    The datasets, the metrics and the other options never change the weights that are tested.
    """
    if not opt['is_train'] and not uses_plugin({key: opt.get(key) for key in ('model_type', 'network_g')}):
        opt['prefer_ema'] = False


def _make_folders(parsed: Any, undo: ExitStack, make: Function, opt: Any, /, *args: Any, **kwargs: Any) -> Any:
    check_devices(opt)  # before an earlier run of this name is archived
    may_undo = capabilities_of(opt).has_safeguards and not opt['rank']  # a modified script may start in any way
    plan = planning_undo(RUN_RESOURCES.enter_context(undo), opt, Path(parsed.opt).name) if may_undo else nullcontext()
    with plan, following_inputs(opt, parsed):
        return make(opt, *args, **kwargs)


def _build_plain_model(build: Callable[..., Any], opt: dict[str, Any]) -> Any:
    """Build the model as the script would. Even a file without the plugin's classes may hold a self-training loss."""
    check_devices(opt)  # only now, because a script may set CUDA_VISIBLE_DEVICES after parsing its options
    get_logger().info(describe_devices(opt))
    log_skipped()
    warn_of_wrong_arguments(opt)
    if opt['is_train']:
        check_conflicts(opt)
        if not capabilities_of(opt).uses_plugin:
            get_logger().info('dlvr_plugin: this option file does not use the plugin, so the safeguards are off.')
    sections = find_loss_sections(opt) if opt['is_train'] else []
    with explaining_loss_options(opt):
        model = build(opt)
    loss_states.install(type(model))  # in case the model overrides saving or resuming
    finish_freezing(model)
    fit_loss_inputs(model)
    has_t = opt['is_train'] and (hasattr(model, 'perceptual_calls') or learned_losses_of(model))
    if has_t or any(each.is_of_plugin for each in sections):
        unused_losses.watch_losses(model, sections)
    return model


class _PlainRun:
    """Wraps the functions that a BasicSR script calls to build its data loaders and model, to add the start check.

    ``notes`` and ``warnings`` are lines for the log, which does not exist yet. The attribute ``undo`` restores the
    folders of an earlier run, and is emptied once this run has started.
    """

    def __init__(
        self,
        opt: dict[str, Any],
        capabilities: Capabilities,
        *,
        notes: Sequence[str] = (),
        warnings: Sequence[str] = (),
    ) -> None:
        self._opt, self._notes, self._capabilities = opt, notes, capabilities
        self._val_loaders: dict[str, Any] = {}
        self._warnings = list(warnings)
        self._train_set: Any = None
        self.undo = ExitStack()

    def adapt(self, script: dict[str, Any]) -> None:
        """Wrap the functions that the BasicSR script has."""
        _adapt(script, self._adapters())

    def _adapters(self) -> dict[str, Callable[..., Any]]:
        names = ('CPUPrefetcher', 'CUDAPrefetcher') if self._capabilities.has_safeguards else ()
        prefetchers = dict.fromkeys(names, self._build_prefetcher)
        return {'build_dataloader': self.build_dataloader, 'build_model': self._call_build_model, **prefetchers}

    def _build_prefetcher(self, build: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        prefetcher = build(*args, **kwargs)
        if is_known_code(type(self._train_set)):
            prefetcher.next, prefetcher.reset = wrap(prefetcher.next, _load), wrap(prefetcher.reset, _load)
        return prefetcher

    def build_dataloader(self, build: Function, dataset: Any, options: Any, /, *args: Any, **kwargs: Any) -> Any:
        loader = build(dataset, options, *args, **kwargs)
        if options.get('phase') == 'train':
            self._train_set = dataset
        else:
            sections = (key for key, each in self._opt['datasets'].items() if each is options)
            self._val_loaders[next(sections, f'{options.get("phase")} {len(self._val_loaders) + 1}')] = loader
        return loader

    def _call_build_model(self, build: Function, opt: dict[str, Any], /, *args: Any, **kwargs: Any) -> Any:
        model = self.build_model(lambda given: build(given, *args, **kwargs), opt)
        if opt['is_train'] and self._capabilities.has_safeguards:
            model.optimize_parameters = wrap(model.optimize_parameters, self._step)
        else:
            self.undo.pop_all()
        return model

    def _step(self, step: Function, /, *args: Any, **kwargs: Any) -> Any:
        result = step(*args, **kwargs)
        self.undo.pop_all()
        return result

    def build_model(self, build: Callable[..., Any], opt: dict[str, Any]) -> Any:
        """Build and check the model. A modified script may use it in any way, so its data is not sampled."""
        for warning in self._warnings:
            get_logger().warning(warning)
        model, is_unmodified = _build_plain_model(build, opt), self._capabilities.has_safeguards
        loaders = self._val_loaders if is_unmodified and opt.get('val') is not None else {}
        pairs: Pairs = 'known' if is_unmodified else 'none'
        check_start(model, loaders, train_set=self._train_set, pairs=pairs, has_own_loop=True)
        return model


class _ScriptRun(_PlainRun):
    """Also adds the plugin's validation loop and the safeguards, for option files that use the plugin."""

    _training: GuardedTraining | None = None

    def guard(self, given: GivenOptions) -> None:
        """Add the safeguards, which rely on the order of the calls in BasicSR's unmodified scripts."""
        loop_options = self._capabilities.loop_options
        self._warnings += lock_run_folder(self._opt, RUN_RESOURCES)
        if self._opt['is_train']:
            self._training = GuardedTraining(self._opt, read_run_options(self._opt, loop_options), given, RUN_RESOURCES)

    def _adapters(self) -> dict[str, Callable[..., Any]]:
        of_training = self._training.adapters if self._training else {}
        return {**super()._adapters(), 'init_wandb_logger': self.init_wandb_logger, **of_training}

    def build_dataloader(self, build: Function, dataset: Any, options: Any, /, *args: Any, **kwargs: Any) -> Any:
        if self._training and options['phase'] == 'train':
            build = partial(self._training.build_dataloader, build)
        return super().build_dataloader(build, dataset, options, *args, **kwargs)

    def init_wandb_logger(self, original: Function, /, *args: Any, **kwargs: Any) -> Any:
        return (init_wandb_logger if self._capabilities.has_wandb_setup else original)(*args, **kwargs)

    def build_model(self, build: Callable[..., Any], opt: dict[str, Any]) -> Any:
        """Build and check the model, and install the safeguards and the plugin's validation loop."""
        self._prepare(opt)
        model = _build_plain_model(build, opt)
        if hasattr(model, 'validation'):
            model.validation = wrap(model.validation, partial(validate_in_place_of, model))
        if opt['is_train']:
            reject_misplaced_losses(opt, model)
        check_start(model, self._val_loaders if opt.get('val') is not None else {}, train_set=self._train_set)
        if self._training:
            self._training.attach(model, list(self._val_loaders.values()))
        elif opt['is_train'] and not opt.get('rank') and (keep_last := (opt.get('logger') or {}).get('keep_last')):
            model.save = wrap(model.save, partial(_save_and_prune, opt, int(keep_last), FiniteTensors(model)))
        return model

    def _prepare(self, opt: dict[str, Any]) -> None:
        for note in self._notes:
            get_logger().info(note)
        for warning in self._warnings:
            get_logger().warning(warning)
        if opt['is_train']:
            self._capabilities.log()
        # Only now, because the script switches on cuDNN's benchmark mode after parsing.
        if 'deterministic' in self._capabilities.loop_options:
            RUN_RESOURCES.enter_context(chosen_algorithms(deterministic=True))
        if self._training:
            speedups.install()
        elif opt['is_train'] and {'AdamW', 'Muon'}.intersection(types_in(opt)):
            speedups.add_optimizers()
        load_metrics(opt.get('val'))


def _adapt(script: dict[str, Any], adapters: dict[str, Function]) -> None:
    """Wrap the functions that a script has. Each adapter receives the original function as its first argument."""
    for name, adapter in adapters.items():
        if callable(original := script.get(name)):
            script[name] = wrap(original, adapter)
            _ORIGINALS[script[name]] = original


def restore_functions(script: dict[str, Any]) -> None:
    """Restore a script's original functions, in case an earlier run in the same process replaced them."""
    for name, each in list(script.items()):
        while type(each) is FunctionType and each in _ORIGINALS:
            each = script[name] = _ORIGINALS[each]


def _load(load: Function, /, *args: Any, **kwargs: Any) -> Any:
    """Report the errors with which BasicSR's crop rejects a pair as the user's, together with their options."""
    try:
        return load(*args, **kwargs)
    except ValueError as error:
        if found := re.findall(r'(?:Scale mismatches|LQ \(.*\) is smaller).*', str(error).replace("', '", '')):
            option = 'scale' if found[-1].startswith('Scale') else 'datasets.train.gt_size'
            raise DataError(f'Check {option}, because a training pair does not fit it: {found[-1]}') from error
        raise


def _save_and_prune(
    opt: dict[str, Any], keep: int, tensors: FiniteTensors, save: Function, /, *args: Any, **kwargs: Any
) -> Any:
    result = save(*args, **kwargs)
    if name := tensors.find_problem() or (opt['path'].get('resume_state') and tensors.corrupt_at_start):
        get_logger().warning(f'{name} has become NaN or infinite, so logger.keep_last removes no earlier checkpoint.')
    else:
        remove_old_states(opt, keep)
    return result


def _patch_basicsr(script: dict[str, Any]) -> None:
    """Apply the bug fixes for BasicSR 1.4.2, skipping any function that a fork has modified."""
    fix_bugs()
    # A script that runs as __main__ has its own copy of the functions in basicsr.train.
    for patch in bug_fixes():
        if getattr(patch.owner, '__name__', '') == 'basicsr.train' and script['__name__'] in sys.modules:
            replace(patch, owner=sys.modules[script['__name__']]).apply()
