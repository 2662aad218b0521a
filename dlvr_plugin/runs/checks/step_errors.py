"""The one handler that explains a failed training step or validation, for both entry points.

It reads the traceback, the options and the tensors that the model has left, and never calls a user's code again.
The first of these checks that finds a cause gives the message:

1. A loss has returned something that BasicSR does not accept (``loss_fit``).
2. The validation loop does not accept the dataset or a metric (``loop_fit``).
3. The batch conflicts with the generator's ``ArchSpec`` (``network_fit``).
4. The output differs from the ground truth in its channels, size or frames (``network_fit``, ``loss_fit``).
5. Otherwise, an error about shapes gets a report of the shapes and of the options that determine them.

Any other error is raised unchanged.
"""

import re
import traceback
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Any

from torch import nn

from dlvr_plugin.core.errors import DataError, FailedStepError, InvalidValueError, UserError, with_causes
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.core.system import is_out_of_memory
from dlvr_plugin.models.host_contract import describe_wrong_output
from dlvr_plugin.options.problems import dotted, value_at
from dlvr_plugin.runs.checks.loop_fit import find_misfit
from dlvr_plugin.runs.checks.loss_fit import are_frames, explain_results, explain_shapes
from dlvr_plugin.runs.checks.network_fit import advise_on_network, describe_output, explain_by_spec, trusted_spec

_ABOUT_SHAPES = re.compile(r'shape|size|channel|dimension|num_frame|unpack \(expected [45]', re.IGNORECASE)
_NETWORKS = {'net_g': 'network_g', 'net_d': 'network_d'}
_MODEL_KEYS = ('scale', 'model_type', 'host_model', 'generator_type')
_DATASET_KEYS = ('type', 'gt_size', 'num_frame', 'gt_frames', 'batch_size_per_gpu')
_IMAGE_GENERATOR = (
    ' A single-image generator requires SRModel as the host_model, or as the model_type with num_frame: 1 and '
    'gt_frames: middle.'
)
_IMAGE_LOSS = (
    ' A discriminator or a loss for single frames requires gt_frames: middle. With a recurrent generator, use '
    'VideoRecurrentGANModel, which splits the clips, or a loss for clips such as LPIPSLoss.'
)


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
            isinstance(error, UserError) and not isinstance(error, (InvalidValueError, DataError))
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
            if not problem and is_suspect and are_frames(vars(model).get('lq')):
                output, spec = vars(model).get('output'), trusted_spec(model.opt)
                if id(output) == earlier or (dataset is not None and spec and spec.padded(1) > 1):
                    output = None  # it belongs to an earlier batch, or may be padded
                problem = _explain_batch(model, section, error, part, output)
        if problem:
            raise FailedStepError(problem) from error
        raise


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
    is_shape_error = isinstance(error, (AssertionError, RuntimeError, ValueError)) and _ABOUT_SHAPES.search(text)
    has_clips = 'conv2d' in text and lq.dim() == 5
    if isinstance(error, UserError) or not is_shape_error or not (part in _NETWORKS or has_clips):
        return None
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
