"""The one handler that explains a failed training step or validation, for both entry points.

It reads the traceback, the options and the tensors that the model has left, and never calls a user's code again.
The first of these checks that finds a cause gives the message:

1. A loss has returned something that BasicSR does not accept (``batch_fit``).
2. The validation loop does not accept the dataset or a metric.
3. The batch conflicts with the generator's ``ArchSpec`` (``batch_fit``).
4. The output differs from the ground truth in its channels, size or frames (``batch_fit``).
5. Otherwise, an error about shapes gets a report of the shapes and of the options that determine them.

Any other error is raised unchanged.
"""

import inspect
import os
import re
import traceback
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from copy import deepcopy
from functools import partial
from typing import Any

import numpy as np
import torch
from torch import nn

from dlvr_plugin.core.basicsr_api import from_basicsr, get_logger
from dlvr_plugin.core.errors import (
    DataError,
    FailedStepError,
    InvalidTypeError,
    InvalidValueError,
    UserError,
    with_causes,
)
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.core.random_state import random_states_kept
from dlvr_plugin.core.registries import LOSS_REGISTRY, METRIC_REGISTRY
from dlvr_plugin.core.system import is_out_of_memory
from dlvr_plugin.core.wrappers import Function, wrap
from dlvr_plugin.data.samples import flatten_strings, has_whole_clips, isolated
from dlvr_plugin.losses.targets import are_frames
from dlvr_plugin.models.host_contract import advise_on_type, describe_wrong_output
from dlvr_plugin.options.yaml_reader import dotted, value_at
from dlvr_plugin.runs.checks.batch_fit import (
    advise_on_network,
    describe_output,
    explain_by_spec,
    explain_results,
    explain_shapes,
    recording_losses,
    trusted_spec,
)
from dlvr_plugin.runs.checks.option_values import check_types
from dlvr_plugin.runs.checks.start_crops import NUM_FRAMES, read_short_sample
from dlvr_plugin.runs.evaluation.measuring import OTHER_SHAPES
from dlvr_plugin.runs.evaluation.own_loops import has_stock_loop
from dlvr_plugin.runs.evaluation.validation import repeat_start_warning, validate_in_place_of
from dlvr_plugin.runs.evaluation.validation_hazards import needs_own_folder, outgrows_stock_loop, warn_of_own_loop
from dlvr_plugin.weights.held_losses import learned_losses_of

_LOOPS = {'clips': 'VideoRecurrentModel', 'windows': 'VideoBaseModel', 'images': 'SRModel'}
_DATASETS = {'clips': 'VideoRecurrentTestDataset', 'windows': 'VideoTestDataset', 'images': 'PairedImageDataset'}
_NAMES = {'clips': 'whole clips', 'windows': 'windows of frames', 'images': 'single images'}
_KINDS_OF_NETWORKS = {'clip': 'clips', 'window': 'windows', 'frame': 'images'}
_PLAIN_TESTS = ('SRModel.test', 'VideoRecurrentModel.test')  # others may pad the frames, as SwinIRModel does
_ABOUT_SHAPES = re.compile(r'shape|size|channel|dimension|\dD input|num_frame|unpack \(expected [45]', re.IGNORECASE)
_SHAPE_ERRORS = (AssertionError, IndexError, RuntimeError, ValueError)
_NETWORKS = {'net_g': 'network_g', 'net_d': 'network_d'}
_MODEL_KEYS = ('scale', 'model_type', 'host_model', 'generator_type')
_DATASET_KEYS = ('type', 'gt_size', 'num_frame', 'gt_frames', 'batch_size_per_gpu')
_IMAGE_GENERATOR = ' A single-image generator requires SRModel as the model_type, num_frame: 1 and gt_frames: middle.'
_IMAGE_LOSS = (
    ' A discriminator or a loss for single frames requires gt_frames: middle. With a recurrent generator, use '
    'VideoRecurrentGANModel, which splits the clips, or a loss for clips such as LPIPSLoss.'
)


def find_misfit(model: Any, section: str, dataset: Any, *, is_padded: bool) -> str | None:
    """Return why a known model cannot validate on the first sample of a known dataset, without running the model.

    Each of BasicSR's model classes has its own loop, which accepts only images, windows or whole clips.
    """
    if not (is_known_code(model) and is_known_code(dataset) and has_stock_loop(type(model))):
        return None
    opt, spec, dataset = model.opt, trusted_spec(model.opt), isolated(dataset)
    with random_states_kept():
        if (conflict := not is_padded and _explain_loop(model, section, dataset)) or spec is None:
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


def _explain_loop(model: Any, section: str, dataset: Any) -> str | None:
    """Return why the loop of a known model fails on ``datasets.SECTION``, or None. ``dataset`` is a known copy."""
    opt, val, loop = model.opt, model.opt['val'], _kind_of_loop(model)
    if missing := next((key for key in ('save_img', *['metrics'] * (loop != 'images')) if key not in val), None):
        return f'val.{missing} is missing, but {opt["model_type"]} requires it. Set it, if only to ~.'
    if loop != 'images' and opt['is_train'] and val['save_img']:
        return f'val.save_img must be false, because {opt["model_type"]} cannot save frames during training.'
    if problem := _explain_kinds(opt, section, loop, dataset) or _try(opt, ('datasets', section), lambda: dataset[0]):
        return problem
    image = np.random.default_rng(0).integers(256, size=(224, 224, 3), dtype=np.uint8)  # NIQE needs several blocks
    images = {'img': image, 'img2': image // 2} if 'gt' in dataset[0] else {'img': image}
    for name, metric in (val.get('metrics') or {}).items():
        function = METRIC_REGISTRY.get(metric['type']) if metric.get('type') in METRIC_REGISTRY else None
        truth = function and inspect.signature(function).parameters.get('img2')
        if truth and truth.default is truth.empty and 'img2' not in images:
            return (
                f'datasets.{section} has no ground truth, which val.metrics requires. Set dataroot_gt, or remove them.'
            )
        calculate = partial(from_basicsr('metrics', 'calculate_metric'), images, metric)
        if is_known_code(function) and (problem := _try(opt, ('val', 'metrics', name), calculate)):
            return problem
    return None


def _try(opt: Mapping[str, Any], key: tuple[str, ...], call: Callable[[], object]) -> str | None:
    """Return the option under ``key`` that makes a call fail, or else its error. Return None if it succeeds."""
    try:
        call()
    except DataError as error:
        return str(error)
    except (AssertionError, LookupError, NotImplementedError, TypeError, ValueError) as error:
        for each in check_types(deepcopy(dict(opt)), is_train=opt['is_train'])[1]:
            if each.key[: len(key)] == key and (each.key[-1] == 'type' or str(each.key[-1]) in repr(error)):
                return f'{dotted(each.key)}: {each.message}'
        return f'{dotted(key)} fails with {error!r}. Correct its options.'
    return None


def _explain_kinds(opt: Mapping[str, Any], section: str, loop: str, dataset: Any) -> str | None:
    data = 'clips' if has_whole_clips(dataset) else 'windows' if hasattr(dataset, 'data_info') else 'images'
    if loop == 'clips' and opt['val'].get('center_frame_only'):
        if data != 'clips':
            return None
        return f'val.center_frame_only must be false, because datasets.{section} has the ground truth of whole clips.'
    spec = trusted_spec(opt)
    network = _KINDS_OF_NETWORKS[spec.takes] if spec else data if (loop, data) == ('images', 'windows') else loop
    if spec and spec.takes == 'clip' and spec.gives != 'clip':
        network = 'windows'
    if loop == data == network or (loop, data, network) == ('images', 'windows', 'windows'):
        return None
    fixes = [f'model_type: {_LOOPS[network]}'] * (loop != network)
    fixes += [f'datasets.{section}.type: {_DATASETS[network]}'] * (data != network)
    return (
        f'model_type: {opt["model_type"]} evaluates {_NAMES[loop]}, and datasets.{section} returns {_NAMES[data]}'
        f'{f", while network_g takes {_NAMES[network]}" * (loop != network)}. Set {" and ".join(fixes)}.'
    )


def _kind_of_loop(model: Any) -> str:
    if isinstance(model, from_basicsr('models.video_recurrent_model', 'VideoRecurrentModel')):
        return 'clips'
    return 'windows' if isinstance(model, from_basicsr('models.video_base_model', 'VideoBaseModel')) else 'images'


@contextmanager
def explaining_failure(
    model: Any,
    section: str = 'train',
    *,
    results: Mapping[str, Any] | None = None,
    dataset: Any = None,
    is_padded: bool = False,
) -> Iterator[None]:
    """Raise FailedStepError if the model fails on a batch of ``datasets.SECTION`` because of its options.

    Args:
        model: A BasicSR model.
        section: The dataset's key in ``datasets``.
        results: In a training step, the dict from ``recording_losses``.
        dataset: In a validation, its dataset.
        is_padded: Whether the plugin's validation loop runs, which pads the frames and accepts any kind of sample.
    """
    earlier = id(vars(model).get('output'))
    try:
        yield
    except Exception as error:
        if is_out_of_memory(error) or (
            isinstance(error, UserError) and not isinstance(error, (InvalidTypeError, InvalidValueError, DataError))
        ):
            raise
        problem = None
        with suppress(Exception):  # a failed explanation must not hide the error
            part = _failed_part(model, error)
            is_suspect = part in ('net_g', 'cri_pix') or _ABOUT_SHAPES.search(str(error))
            if results and not isinstance(error, UserError):
                problem = explain_results(results, str(error))
            # BasicSR's loops fail with any kind of exception on a sample of another kind.
            if dataset is not None and (is_suspect or not is_padded):
                problem = find_misfit(model, section, dataset, is_padded=is_padded)
                problem = problem or _explain_later_pair(model.opt, section, error)
            if not problem and is_suspect and are_frames(vars(model).get('lq')):
                output, spec = vars(model).get('output'), trusted_spec(model.opt)
                if id(output) == earlier or (dataset is not None and spec and spec.padded(1) > 1):
                    output = None  # it belongs to an earlier batch, or may be padded
                problem = _explain_batch(model, section, error, part, output)
        if problem:
            raise FailedStepError(problem) from error
        raise


def _explain_later_pair(opt: Mapping[str, Any], section: str, error: Exception) -> str | None:
    """Name the pair whose sizes a metric has rejected in one of BasicSR's loops, or in a fork's copy of it."""
    for frame, _ in traceback.walk_tb(error.__traceback__) if OTHER_SHAPES in str(error) else ():
        if (batch := frame.f_locals.get('val_data')) and (visuals := frame.f_locals.get('visuals')):
            files = flatten_strings([batch.get('lq_path'), batch.get('gt_path')]) or [f'Clip {batch["folder"]}']
            problem = describe_output(opt, section, *(visuals[key].shape for key in ('lq', 'result', 'gt')))
            return problem and f'{" with ".join(files)}: {problem}'
    return None


def _failed_part(model: Any, error: BaseException) -> str:
    """Return the attribute of the model's network or loss in which an error was raised, or ''."""
    parts = {id(each): name.removesuffix('_ema') for name, each in vars(model).items() if isinstance(each, nn.Module)}
    frames = (frame for cause in with_causes(error) for frame, _ in traceback.walk_tb(cause.__traceback__))
    return next(filter(None, (parts.get(id(frame.f_locals.get('self'))) for frame in frames)), '')


def _explain_batch(model: Any, section: str, error: Exception, part: str, output: Any) -> str | None:
    """Return the result of the checks 3 to 5. ``output`` is None unless the generator has processed this batch."""
    opt, lq, gt = model.opt, model.lq, vars(model).get('gt')
    if problem := explain_by_spec(opt, section, lq.shape):
        return problem
    if part == 'net_g' and (advice := advise_on_network(opt)):
        return f'network_g ({opt["network_g"]["type"]}) cannot run with these options.{advice}'
    if part != 'net_g' and output is not None and (problem := _compare_output(model, section, part, output, gt)):
        return f'{error} {problem}' if isinstance(error, UserError) else problem
    text = str(error)
    is_shape_error = isinstance(error, _SHAPE_ERRORS) and _ABOUT_SHAPES.search(text)
    has_clips = ('conv2d' in text or '5D input' in text) and lq.dim() == 5
    if isinstance(error, UserError) or not is_shape_error or not (part in _NETWORKS or has_clips):
        return None
    if 'more than 1 value per channel' in text:
        hint = f' Batch normalization requires datasets.{section}.batch_size_per_gpu of at least 2, or larger crops.'
    elif part == 'net_g' and hasattr(model, 'generator_type'):
        hint = f' {advise_on_type(model)}'
    else:
        hint = (_IMAGE_GENERATOR if part == 'net_g' else _IMAGE_LOSS) * has_clips
    report = _report(model, section, part, {'lq': lq, 'output': output, 'gt': gt})
    return f'{report}{hint}\nThe error was: {error}{_place_in_custom_module(error)}'


def _report(model: Any, section: str, part: str, tensors: Mapping[str, Any]) -> str:
    """Return the part that has failed, the shapes of the batch, and the options that determine them."""
    opt, key = {**model.opt, 'generator_type': getattr(model, 'generator_type', None)}, _NETWORKS.get(part)
    shapes = ', '.join(f'{name} {tuple(each.shape)}' for name, each in tensors.items() if are_frames(each))
    paths = [*(('datasets', section, name) for name in _DATASET_KEYS), *((name,) for name in _MODEL_KEYS)]
    given = ', '.join(f'{dotted(path)}: {value}' for path in paths if (value := value_at(opt, path)) is not None)
    if key:
        own = ', '.join(f'{name}: {value}' for name, value in opt[key].items() if name != 'type')
        key, given = f'{key} ({opt[key].get("type")})', f'{given}, and {key}: {{{own}}}'
    return (
        f'{key or "The model"} failed on a batch from datasets.{section} with the shapes {shapes}. Check that these '
        f'options fit each other and the channels and size of the frames: {given}.'
    )


def _compare_output(model: Any, section: str, part: str, output: Any, gt: Any) -> str | None:
    is_pair = are_frames(output) and are_frames(gt)
    if is_pair and (problem := describe_output(model.opt, section, model.lq.shape, output.shape, gt.shape)):
        return problem
    if section != 'train' or part.startswith('net_'):
        return None
    if not hasattr(model, 'generator_type'):
        return explain_shapes(model)
    # A model with a loss network selects the ground-truth frames itself, so its dataset is not the cause.
    fits = output.shape == gt.shape if is_pair else hasattr(model, 'pick_output')
    return describe_wrong_output(model, output) if part == 'cri_pix' and not fits else None


def _place_in_custom_module(error: Exception) -> str:
    """Return the line at which a user's module has failed, which may have a bug that no option can fix."""
    for frame, line in reversed([*traceback.walk_tb(error.__traceback__)]):
        if isinstance(module := frame.f_locals.get('self'), nn.Module) and not is_known_code(type(module)):
            return f'\nIt was raised in {type(module).__name__}, at {frame.f_code.co_filename}:{line}.'
    return ''


def watch_first_steps(model: Any) -> None:
    """Wrap ``optimize_parameters`` to explain its errors, until a step has computed the generator's losses."""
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
        is_first = False
        return result

    model.optimize_parameters = wrap(model.optimize_parameters, watch)


@torch.no_grad()
def _try_later_losses(model: Any) -> None:
    """Call the losses without a state that a model will use only after the phase in which T is trained."""
    parts, train = vars(model), model.opt['train']
    is_waiting = parts.get('generator_iter', 1) < 1 and (train.get('init_t_iters') or 0) != train['total_iter']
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
def _saving_apart(model: Any, dataset: Any) -> Iterator[None]:
    """Give a set its own folder if it would replace another's images, because SRModel omits its name in training."""
    name, paths = str(getattr(dataset, 'opt', {}).get('name')), model.opt['path']
    if not (model.opt['is_train'] and needs_own_folder(model, dataset) and (root := paths.get('visualization'))):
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
    if outgrows_stock_loop(model, dataset):
        get_logger().info("The plugin's loop validates this set, to undo mean and std and to give each image a name.")
        if not model.opt.get('rank'):  # BasicSR's loop would sample a seed for its data loader
            torch.empty((), dtype=torch.int64).random_()
        return validate_in_place_of(model, run, *args, **kwargs)
    warn_of_own_loop(model, dataset)
    with explaining_validation(model, loaders, loader, is_padded=False), _saving_apart(model, dataset):
        result = run(*args, **kwargs)
    repeat_start_warning(model)
    return result
