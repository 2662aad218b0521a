"""Runs the starting model of a training run on a few of its pairs, to find weights and data that do not fit.

Without this check, the run first learns to undo the mismatch, which a before-and-after comparison reports as a gain.
"""

import re
import statistics
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from copy import deepcopy
from pathlib import Path
from typing import Any, NamedTuple

import cv2
import numpy as np
import torch
import torch.nn.functional as F
from basicsr.data import build_dataset
from torch import Tensor, nn

from dlvr_plugin.archs import NetworkSpec, spec_of
from dlvr_plugin.core.errors import UserError
from dlvr_plugin.core.log import muted
from dlvr_plugin.core.random_state import random_states_kept, seed_cpu
from dlvr_plugin.evaluation.shifts import Shift, find_shifts

_NUM_CANDIDATES, _NUM_PAIRS, _NUM_FRAMES = 16, 5, 5
_BORDER = 4  # pixels that the PSNR skips
_LEAST_CONTRAST, _LEAST_CORRELATION = 2, 0.5
_TOLERATED_LOSS, _TOLERATED_GAN_LOSS = 1.0, 4.0  # in dB, against plain upscaling
_TIME_BONUS = 0.2  # in dB; a delay is the likelier cause if a panning camera makes both shifts fit
# A flip or a reversal would give each sample another direction of shift.
_UNAUGMENTED = {'use_hflip': False, 'use_rot': False, 'random_reverse': False, 'flip_sequence': False}
_PLAIN_CLIPS = {'interval_list': [1], 'moving_first_frame': 0.0, 'palindrome': False, 'gt_frames': 'all'}
_DEGRADATIONS = (
    'The right --degradation is BI for REDS and BIx4 weights, BD_centered for the BDx4 weights of BasicVSR, IconVSR '
    'and BasicVSR++, BD for TecoGAN and FRVSR, and realistic for models of real footage.'
)


class _Pair(NamedTuple):
    lq: Tensor  # (T, C, h, w), with an odd T
    truth: np.ndarray  # the middle frame in gray, (H, W)


class StartingPoint(NamedTuple):
    """The result of the check.

    Attributes:
        gain: The median PSNR gain of the model over plain upscaling in dB, or None if no model was run.
        warnings: The mismatches, each with its likely cause.
    """

    gain: float | None = None
    warnings: Sequence[str] = ()


def is_gan_model(weights: Path) -> bool:
    """Return True if the file name indicates adversarial training, which checkpoints do not record.

    >>> [is_gan_model(Path(name)) for name in ('BSRGAN.pth', 'realesr-general.pth', 'RealESRNet.pth', 'organ.pth')]
    [True, True, False, False]
    """
    pattern = r'GAN|(?i:(\b|_|sr|teco)gan(?![a-z])|realesr-|realbasicvsr(?!_wogan))'
    return bool(re.search(pattern, weights.stem)) and 'PSNR' not in weights.stem


def check_starting_point(opt: Mapping[str, Any], net: nn.Module | None) -> StartingPoint:
    """Compare a generator's output with the ground truth and with plain upscaling.

    Args:
        opt: The options of a training run.
        net: The generator with its starting weights. If it is None or has no ``ArchSpec``, only the pairs are checked.
    """
    try:
        return _compare(opt, net)
    except Exception as error:  # custom classes may train well, although they cannot be called in this way
        problem = str(error) if isinstance(error, UserError) else repr(error)
        return StartingPoint(None, [f'The starting model could not be compared with the training pairs: {problem}'])


def _compare(opt: Mapping[str, Any], net: nn.Module | None) -> StartingPoint:
    data, spec = opt['datasets']['train'], spec_of(opt.get('network_g'))
    is_stored = bool(data.get('dataroot_lq'))
    if (net is None and not is_stored) or not (pairs := _detailed_pairs(opt, spec)):
        return StartingPoint()
    results = plain = [[_upscaled(frame, pair.truth.shape) for frame in pair.lq] for pair in pairs]
    check = 'Make both versions start at the same frame. To list the affected clips, run dlvr data check FILE.yml.'
    if is_stored and statistics.median(map(_correlation, pairs, plain)) < _LEAST_CORRELATION:
        return StartingPoint(
            None, [f'{data["dataroot_lq"]} does not show the same frames as the ground truth. {check}']
        )
    gain = None
    if net is not None and spec is not None:
        restored = [_restore(net.eval(), spec, pair.lq, only_middle=not is_stored) for pair in pairs]
        if restored[0][0].shape == pairs[0].truth.shape:  # a custom model may prepare its input
            results = restored
            gain = statistics.median(
                _psnr(pair, a) - _psnr(pair, b) for pair, a, b in zip(pairs, results, plain, strict=True)
            )
    if shift := _find_shift(pairs, results):
        if shift.late:
            return StartingPoint(gain, [f'{data["dataroot_lq"]} is at least {shift}. {check}'])
        if gain is not None:
            cause = 'The pairs are misaligned, or the' if is_stored else 'The'
            found = f'The output of the starting model is about {shift}, so fine-tuning would report a false gain.'
            return StartingPoint(gain, [f'{found} {cause} weights expect another degradation. {_DEGRADATIONS}'])
    return StartingPoint(gain, list(_describe_loss(opt, gain)))


def _describe_loss(opt: Mapping[str, Any], gain: float | None) -> Iterator[str]:
    is_gan = (
        is_gan_model(Path(opt['path'].get('pretrain_network_g') or '')) or opt['network_g']['type'] == 'RealBasicVSR'
    )
    if gain is not None and gain < -(_TOLERATED_GAN_LOSS if is_gan else _TOLERATED_LOSS):
        baseline = 'its input' if opt.get('scale', 1) == 1 else 'bicubic upscaling'
        unless = 'Unless it is a GAN model, its' if gain > -_TOLERATED_GAN_LOSS else 'Its'
        yield (
            f'The starting model is {-gain:.1f} dB worse than {baseline} on the training pairs. {unless} weights '
            f'are poorly trained, or expect another degradation or value range. {_DEGRADATIONS}'
        )


def _detailed_pairs(opt: Mapping[str, Any], spec: NetworkSpec | None) -> list[_Pair]:
    """Return the most detailed samples from all parts of the training set, or none if it does not return pairs."""
    length = max(_NUM_FRAMES, spec.min_frames, spec.num_frame or 1) | 1 if spec else _NUM_FRAMES
    pairs = []
    with muted(), random_states_kept():
        seed_cpu(0)
        dataset = _plain_dataset(opt)
        for index in np.linspace(0, len(dataset) - 1, _NUM_CANDIDATES).astype(int).tolist():
            sample = dataset[index]
            if not isinstance(sample, Mapping) or not all(_is_frames(sample.get(key)) for key in ('lq', 'gt')):
                return []
            lq, gt = (sample[key].reshape(-1, *sample[key].shape[-3:]) for key in ('lq', 'gt'))
            if len(gt) not in (1, len(lq)):
                return []
            reach = min(length, len(lq) - 1) // 2
            if (truth := _gray(gt[len(gt) // 2])).std() >= _LEAST_CONTRAST:
                pairs.append(_Pair(lq[len(lq) // 2 - reach : len(lq) // 2 + reach + 1], truth))
    return sorted(pairs, key=lambda pair: -np.abs(np.diff(pair.truth)).mean())[:_NUM_PAIRS]


def _plain_dataset(opt: Mapping[str, Any]) -> Any:
    data = {**deepcopy(opt['datasets']['train']), **_UNAUGMENTED, 'scale': opt.get('scale', 1), 'phase': 'train'}
    if data['type'] == 'ClipDataset':
        data.update(_PLAIN_CLIPS)
        with suppress(UserError):  # single images or short clips
            return build_dataset({**data, 'num_frame': max(data['num_frame'], _NUM_FRAMES)})
    return build_dataset(data)


def _is_frames(value: Any) -> bool:
    return torch.is_tensor(value) and value.dim() in (3, 4) and value.shape[-3] in (1, 3)


@torch.no_grad()
def _restore(net: nn.Module, spec: NetworkSpec, lq: Tensor, *, only_middle: bool) -> list[np.ndarray]:
    lq = lq.to(next(net.parameters()).device)
    wanted = [len(lq) // 2] if only_middle else range(len(lq))
    if spec.gives == 'clip':
        clip = net(lq[None])[0]
        return [_gray(clip[index]) for index in wanted]
    offsets = torch.arange(length := spec.num_frame or len(lq)) - length // 2
    inputs = (lq[index if spec.takes == 'frame' else (index + offsets).clamp(0, len(lq) - 1)] for index in wanted)
    return [_gray(net(each[None].clone())[0]) for each in inputs]


def _gray(frame: Tensor) -> np.ndarray:
    return frame.float().nan_to_num().clamp(0, 1).mean(0).mul(255).cpu().numpy()


def _upscaled(frame: Tensor, size: tuple[int, ...]) -> np.ndarray:
    return _gray(F.interpolate(frame[None].float(), size, mode='bicubic')[0])


def _psnr(pair: _Pair, frames: Sequence[np.ndarray]) -> float:
    error = (pair.truth - frames[len(frames) // 2])[_BORDER:-_BORDER, _BORDER:-_BORDER]
    return float(10 * np.log10(255**2 / (np.square(error).mean() + 1)))  # errors below one gray level do not count


def _correlation(pair: _Pair, frames: Sequence[np.ndarray]) -> float:
    """Return the best correlation of an input frame with the ground truth, after blurring both."""
    truth, *inputs = (cv2.GaussianBlur(each, (0, 0), 4) for each in (pair.truth, *frames))
    return max(cv2.matchTemplate(each, truth, cv2.TM_CCOEFF_NORMED).item() for each in inputs)


def _find_shift(pairs: Sequence[_Pair], results: Sequence[Sequence[np.ndarray]]) -> Shift | None:
    """Return the shift of the results. Some datasets have only one ground-truth frame, so the roles are swapped."""
    step = max(len(results[0]), _NUM_FRAMES)
    frames = {
        step * number + index - len(clip) // 2: frame
        for number, clip in enumerate(results)
        for index, frame in enumerate(clip)
    }
    gains = find_shifts({step * number: pair.truth for number, pair in enumerate(pairs)}, frames)
    best = max(gains, key=lambda shift: gains[shift] + _TIME_BONUS * bool(shift.late), default=None)
    return None if best is None else Shift(*(-each for each in best))
