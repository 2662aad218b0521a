"""The helpers of the start check of 0.10, which the current check does not use because they run a user's code."""

from collections.abc import Mapping, Sequence
from typing import Any

import torch
from torch import Tensor, nn

from dlvr_plugin.archs import NetworkSpec, spec_of
from dlvr_plugin.core.registries import is_of_plugin
from dlvr_plugin.core.system import is_out_of_memory
from dlvr_plugin.run_checks import loop_fit
from dlvr_plugin.run_checks.network_fit import _advise_on_edvr, _describe_length, describe_output, evaluating

STOCK_TEST_SETS = (
    *('VideoRecurrentTestDataset', 'VideoTestDataset', 'PairedImageDataset', 'SingleImageDataset'),
    *('VideoTestDUFDataset', 'VideoTestVimeo90KDataset'),
)
VALIDATION_METHODS = ('feed_data', 'test', 'validation', 'dist_validation', 'nondist_validation')
_STOCK_MODELS = (
    *('BaseModel', 'SRModel', 'SRGANModel', 'ESRGANModel', 'SwinIRModel', 'RealESRGANModel', 'RealESRNetModel'),
    *('VideoBaseModel', 'EDVRModel', 'VideoGANModel', 'VideoRecurrentModel', 'VideoRecurrentGANModel'),
)
_SIDE = 64  # pixels; a multiple of the stride of nearly every network
_CHANNELS, _LENGTHS, _MULTIPLES = (3, 1, 4, 2), (5, 3, 7, 9, 11, 13, 15, 1, 2, 4, 6), (2, 4, 8, 16, 32)


def has_stock_methods(model: Any, *chosen: str) -> bool:
    """Return True if no custom class overrides these methods, or else any that lead from a sample to the losses."""
    names = {*chosen} or {'optimize_parameters', *VALIDATION_METHODS}
    own = (each for each in type(model).__mro__ if not (is_of_plugin(each) or each.__name__ in _STOCK_MODELS))
    return not any(names & vars(each).keys() for each in own)


def explain_loop(model: Any, section: str, dataset: Any, sample: Mapping[str, Any] | None = None) -> str | None:
    """Call ``run_checks.loop_fit.explain_loop``, which reads its own sample."""
    return loop_fit.explain_loop(model, section, dataset)


def explain_by_trial(
    opt: Mapping[str, Any], section: str, net: nn.Module, lq: Tensor, gt: Tensor | None, *, is_padded: bool = False
) -> str | None:
    """Run a generator on small inputs, and return how it differs from a sample of ``datasets.SECTION``, or None.

    Args:
        opt: The options of the run.
        section: The key of the dataset.
        net: The bare generator.
        lq: The input. Only its shape and device matter.
        gt: Its ground truth, or None to check only the input.
        is_padded: Whether the caller pads frames to the size that the generator's spec requires.
    """
    spec = spec_of(opt.get('network_g'))
    side = spec.padded(_SIDE) if spec else _SIDE
    lead = tuple(lq.shape[1:-2])  # (T, C) or (C,)
    with evaluating(net) as trial:
        output = _try(trial, lq, (*lead, side, side))
        if output is None:
            return _explain_input(opt, section, trial, lq, side)
        sides = [each if each <= side else side + each % _SIDE for each in lq.shape[-2:]]
        if not (is_padded and spec) and _try(trial, lq, (*lead, *sides)) is None:
            fitting = (m for m in _MULTIPLES if _try(trial, lq, (*lead, side + m, side + m)) is not None)
            return _describe_size(opt, section, lq, next(fitting, _SIDE), spec)
    if gt is None or not torch.is_tensor(output) or output.dim() not in (4, 5):
        return None
    size = (each * output.shape[-1] // side for each in lq.shape[-2:])
    return describe_output(opt, section, lq.shape, (*output.shape[:-2], *size), gt.shape)


def _try(net: nn.Module, like: Tensor, shape: Sequence[int]) -> Any:
    """Return the output for one gray sample, or None if the network fails."""
    try:
        return net(like.new_full((1, *shape), 0.5))
    except Exception as error:  # any exception means that the network does not accept this input
        if is_out_of_memory(error):
            raise
        return None


def _explain_input(opt: Mapping[str, Any], section: str, net: nn.Module, lq: Tensor, side: int) -> str | None:
    """Find the change to the channels or frames of an input that makes the network run."""
    name, (*time, channels) = opt['network_g'].get('type'), lq.shape[1:-2]

    def accepts(*lead: int) -> bool:
        return _try(net, lq, (*lead, side, side)) is not None

    if wanted := next((each for each in _CHANNELS if each != channels and accepts(*time, each)), None):
        return (
            f'network_g ({name}) takes {wanted} channel(s), but datasets.{section} returns {channels} channels. Set '
            f'its input channels, such as network_g.num_in_ch, to {channels}, or use a dataset with {wanted}.'
        )
    if time and accepts(channels):  # for a training step, step_errors also names the model to use
        problem = f'datasets.{section} returns clips, but network_g ({name}) takes single frames.'
        return None if section == 'train' else f'{problem} Use type: ClipTestDataset with num_frame: 1.'
    if length := next((each for each in _LENGTHS if [each] != time and accepts(each, channels)), None):
        if time:
            return _describe_length(opt, section, length, time[0])
        return (
            f'datasets.{section} returns single frames, but network_g ({name}) takes clips. Use a video dataset, such '
            f'as {"ClipDataset" if section == "train" else "ClipTestDataset"} with num_frame: {length}.'
        )
    advice = _advise_on_edvr(opt)
    return f'network_g ({name}) cannot run with these options.{advice}' if advice else None


def _describe_size(opt: Mapping[str, Any], section: str, lq: Tensor, multiple: int, spec: NetworkSpec | None) -> str:
    height, width = lq.shape[-2:]
    scale, is_small = opt.get('scale') or 1, not (height % multiple or width % multiple)
    needed = f'more than {min(height, width)}' if is_small else f'a multiple of {multiple}'
    problem = f'network_g requires inputs whose height and width are {needed} pixels, got {height}x{width}.'
    if section == 'train':
        fix = 'larger' if is_small else f'a multiple of {multiple * scale}'
        return f'datasets.train.gt_size must be {fix}: {problem}'
    padding = ', or use type: ClipTestDataset, with which they are padded' * bool(spec)
    return f'datasets.{section}: {problem} Resize or crop the frames{padding}.'
