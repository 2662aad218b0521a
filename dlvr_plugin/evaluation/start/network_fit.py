"""Explains why a generator does not fit a sample, from its ``ArchSpec`` and by trying it on other inputs.

Shapes: inputs are frames (B, C, h, w) or clips (B, T, C, h, w). Outputs and ground truth have the size H x W.
"""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from copy import deepcopy
from typing import Any

import torch
from torch import Tensor, nn

from dlvr_plugin.archs import NetworkSpec, spec_of
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.log import muted
from dlvr_plugin.core.random_state import random_states_kept
from dlvr_plugin.core.registries import is_of_plugin
from dlvr_plugin.core.system import is_out_of_memory
from dlvr_plugin.options.problems import value_at

_SIDE = 64  # pixels; a multiple of the stride of nearly every network
_CHANNELS, _LENGTHS, _MULTIPLES = (3, 1, 4, 2), (5, 3, 7, 9, 11, 13, 15, 1, 2, 4, 6), (2, 4, 8, 16, 32)


@contextmanager
def evaluating(net: nn.Module) -> Iterator[nn.Module]:
    """Yield a copy of a network in evaluation mode, without gradients, log messages or changes to the random states.

    It is a copy because ``eval`` and ``forward`` can have lasting effects, such as merging the weights of LoRA.
    """
    with torch.no_grad(), random_states_kept(), muted():
        copied = deepcopy(net)
        if is_of_plugin(vars(copied).get('forward')):  # the wrapper for mixed precision calls the original
            del copied.forward
        copied.eval()
        yield copied


def explain_by_spec(opt: Mapping[str, Any], section: str, shape: Sequence[int]) -> str | None:
    """Return the conflict between the generator's spec and an input of ``datasets.SECTION``, or None."""
    if (spec := spec_of(opt.get('network_g'))) is None:
        return None
    if spec.takes == 'window' and len(shape) == 5 and spec.num_frame not in (None, shape[1]):
        return _describe_length(opt, section, spec.num_frame or 0, shape[1])
    try:
        if section == 'train':
            spec.check_sample(shape, opt.get('scale'))
        elif len(shape) == 5:
            spec.check_frames(shape, f'datasets.{section}.num_frame')
    except InvalidValueError as error:
        return f'{error}{_advise_on_edvr(opt, scale=opt.get("scale"))}'
    return None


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


def describe_output(
    opt: Mapping[str, Any], section: str, lq: Sequence[int], output: Sequence[int], gt: Sequence[int]
) -> str | None:
    """Return how the shape of an output differs from its ground truth in channels or size, or None."""
    if output[-3] != gt[-3]:
        return (
            f'network_g returns {output[-3]} channel(s), but the ground truth of datasets.{section} has {gt[-3]}. Set '
            f'the output channels of network_g, such as num_out_ch, to {gt[-3]}, or use a dataset with {output[-3]}.'
        )
    if tuple(output[-2:]) == tuple(gt[-2:]):
        return None
    sizes = ['x'.join(map(str, each[-2:])) for each in (lq, output, gt)]
    found = (
        f'network_g turns inputs of {sizes[0]} pixels (h x w) into {sizes[1]}, but the ground truth of '
        f'datasets.{section} has {sizes[2]}.'
    )
    scale, of_network = round(gt[-1] / lq[-1]), round(output[-1] / lq[-1])
    if scale == of_network and section == 'train':
        return f'{found} Set datasets.train.gt_size to a multiple of {scale}.'
    if scale == of_network:
        return f'{found} Crop dataroot_gt to {scale} times the size of dataroot_lq, or use type: ClipTestDataset.'
    if scale == opt.get('scale') and value_at(opt, ('datasets', section, 'type')) == 'PairedImageDataset':
        return (
            f'{found} That dataset crops its ground truth by scale. Set scale and network_g to the scale of the data.'
        )
    return (
        f'{found} Set scale and network_g to the scale of the data, which is {gt[-1] / lq[-1]:.3g}, or check '
        f'dataroot_lq and dataroot_gt.{_advise_on_edvr(opt, scale=scale)}'
    )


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


def _describe_length(opt: Mapping[str, Any], section: str, wanted: int, got: int) -> str:
    data, name = value_at(opt, ('datasets', section)) or {}, opt['network_g'].get('type')
    if data.get('num_frame') == wanted:
        return (
            f'datasets.{section}.type: {data.get("type")} returns {got} frames although its num_frame is {wanted}, but '
            f'network_g ({name}) takes {wanted}. Set network_g.num_frame to {got}, or use another dataset.'
        )
    return f'datasets.{section}.num_frame must be {wanted} to match the window length of network_g ({name}), got {got}.'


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


def _advise_on_edvr(opt: Mapping[str, Any], *, scale: int | None = None) -> str:
    """Return the fix for the combinations that BasicSR's EDVR accepts in its constructor, but cannot run."""
    network = opt['network_g']
    if network.get('type') != 'EDVR':
        return ''
    if network.get('hr_in') and not network.get('with_predeblur'):
        return ' network_g.hr_in requires with_predeblur: true, whose layers reduce the size.'
    if scale == 1 and not network.get('hr_in'):
        return ' For input of the full size, set network_g.hr_in and network_g.with_predeblur to true.'
    if network.get('num_feat', 64) % (groups := network.get('deformable_groups', 8)):
        return f' network_g.num_feat must be a multiple of deformable_groups, which is {groups}.'
    if abs(network.get('center_frame_idx') or 0) >= network.get('num_frame', 5):
        return f' network_g.center_frame_idx is {network["center_frame_idx"]}, outside the window. Set it to ~.'
    if network.get('with_predeblur') and network.get('num_in_ch', 3) != 3:
        return ' network_g.with_predeblur requires num_in_ch: 3.'
    return ''
