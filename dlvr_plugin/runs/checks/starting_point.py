"""Runs the starting model of a run on a few of its pairs, to find weights and data that do not fit.

Without this check, training first learns to undo the mismatch, which a before-and-after comparison reports as a gain.
"""

import re
import statistics
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import cv2
import numpy as np
import torch
import torch.nn.functional as F
from torch import Tensor, nn

from dlvr_plugin.archs import spec_of
from dlvr_plugin.core.errors import UserError
from dlvr_plugin.runs.checks.batch_fit import evaluating
from dlvr_plugin.runs.checks.shifts import Shift, find_shifts
from dlvr_plugin.runs.checks.start_crops import NUM_FRAMES, Pair, to_gray_levels, training_pairs

_BORDER = 4  # pixels that the PSNR skips
_LEAST_CORRELATION = 0.5
_LEAST_SHARED_EDGES = 0.25  # a fraction; about 0.06 of the gradients of unrelated frames agree by chance
_TOLERATED_LOSS, _TOLERATED_GAN_LOSS = 1.0, 4.0  # in dB, against plain upscaling
# Squared gray levels that do not count. Deblurring and GAN models also change frames that were nearly perfect.
_SMALL_ERROR, _SMALL_CHANGE = 1, 25
_TIME_BONUS = 0.2  # in dB; a delay is the likelier cause if a panning camera makes both shifts fit
_DEGRADATIONS = (
    'The right degradation is BI for REDS and BIx4 weights, BD_centered for the BDx4 weights of BasicVSR, IconVSR '
    'and BasicVSR++, BD for TecoGAN and FRVSR, and realistic for models of real footage.'
)
_Clips = Sequence[Sequence[np.ndarray]]  # the gray frames (H, W) of each pair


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
    """Compare a generator's output on the training set with the ground truth and with plain upscaling.

    ``net`` has its starting weights. If it is None, only the pairs are checked.
    """
    try:
        if net is None and not opt['datasets']['train'].get('dataroot_lq'):
            return StartingPoint()
        return compare_pairs(opt, 'train', training_pairs(opt), net)
    except Exception as error:  # custom classes may train well, although they cannot be called in this way
        problem = str(error) if isinstance(error, UserError) else repr(error)
        return StartingPoint(None, [f'The starting model could not be compared with the training pairs: {problem}'])


def compare_pairs(opt: Mapping[str, Any], section: str, pairs: Sequence[Pair], net: nn.Module | None) -> StartingPoint:
    """Check some pairs of ``datasets.SECTION``, and the generator's output for them unless ``net`` is None."""
    if not pairs:
        return StartingPoint()
    stored = opt['datasets'][section].get('dataroot_lq')
    plain = [[_upscaled(frame, pair.truth.shape) for frame in pair.lq] for pair in pairs]
    inputs = f'datasets.{section}.dataroot_lq ({stored})'
    check = 'Make both versions start at the same frame. To list the affected clips, run dlvr data check FILE.yml.'
    if stored and statistics.median(map(_similarity, pairs, plain)) < 1:
        return StartingPoint(None, [f'{inputs} does not seem to show the same frames as the ground truth. {check}'])
    shift = _find_shift(pairs, plain) if stored else None
    # A degradation that shifts the frames can look like a delay. The model that expects it removes that shift.
    only_middle = not (shift and shift.late)
    restored = None if net is None else _restore_pairs(opt, section, net, pairs, only_middle=only_middle)
    gain = None
    if restored:
        floor = _SMALL_CHANGE if _is_gan_run(opt) or pairs[0].truth.shape == pairs[0].lq.shape[-2:] else _SMALL_ERROR
        scores = zip(pairs, restored, plain, strict=True)
        gain = statistics.median(_psnr(pair, a, floor) - _psnr(pair, b, floor) for pair, a, b in scores)
        if offset := _find_other_frame(pairs, restored, plain):
            return StartingPoint(gain, [_describe_other_frame(section, offset)])
        shift = _find_shift(pairs, restored)
    if shift and shift.late:
        return StartingPoint(gain, [f'{inputs} seems to be at least {shift}. {check}'])
    # The real blur of a few test frames is not centered.
    if shift and restored and (section == 'train' or pairs[0].truth.shape != pairs[0].lq.shape[-2:]):
        effect = 'fine-tuning may report a false gain' if section == 'train' else 'the scores may be too low'
        cause = 'The pairs are misaligned, or the' if stored else 'The'
        found = f'On datasets.{section}, the output of network_g is about {shift}, so {effect}.'
        return StartingPoint(gain, [f'{found} {cause} weights expect another degradation. {_DEGRADATIONS}'])
    return StartingPoint(gain, list(_describe_loss(opt, section, gain)))


def _is_gan_run(opt: Mapping[str, Any]) -> bool:
    """Return True if the weights are probably adversarial. The checkpoint of a run has the run's name as a folder."""
    weights = Path(opt['path'].get('pretrain_network_g') or opt['network_g'].get('path') or '')
    names = [weights.name, *weights.parts[-3:-2], str(opt.get('model_type')), f'{opt.get("name")}.pth']
    is_named = any(is_gan_model(Path(name)) or 'Adversarial' in name for name in names)
    return is_named or opt['network_g']['type'] == 'RealBasicVSR'


def _describe_loss(opt: Mapping[str, Any], section: str, gain: float | None) -> Iterator[str]:
    if gain is not None and gain < -(_TOLERATED_GAN_LOSS if _is_gan_run(opt) else _TOLERATED_LOSS):
        baseline = 'its input' if opt.get('scale', 1) == 1 else 'bicubic upscaling'
        unless = 'Unless it is a GAN model, its' if gain > -_TOLERATED_GAN_LOSS else 'Its'
        yield (
            f'On datasets.{section}, network_g is {-gain:.1f} dB worse than {baseline}. {unless} weights '
            f'(path.pretrain_network_g) are poorly trained, or expect another degradation or value range. '
            f'{_DEGRADATIONS}'
        )


def _describe_other_frame(section: str, offset: int) -> str:
    return (
        f'network_g seems to restore the wrong frame for datasets.{section}: its output resembles the input '
        f'{abs(offset)} frame(s) {"after" if offset > 0 else "before"} the ground truth. Make it restore the middle '
        'frame, for example with center_frame_idx: ~.'
    )


def _restore_pairs(
    opt: Mapping[str, Any], section: str, net: nn.Module, pairs: Sequence[Pair], *, only_middle: bool
) -> _Clips | None:
    """Return the restored frames, or None if they do not fit the ground truth. A custom model may prepare its input."""
    spec, given = spec_of(opt.get('network_g')), opt['datasets'][section].get('num_frame') or 1
    if spec is not None:
        length = None if spec.takes == 'frame' else spec.num_frame or len(pairs[0].lq)
    else:
        length = None if given == 1 or opt.get('host_model') == 'SRModel' else given if given > 0 else len(pairs[0].lq)
    try:
        with evaluating(net) as trial:
            restored = [_restore(trial, pair.lq, length, only_middle=only_middle) for pair in pairs]
    except Exception:
        if spec is not None:
            raise
        return None  # the input format was only a guess
    return restored if restored[0][0].shape == pairs[0].truth.shape else None


def _restore(net: nn.Module, lq: Tensor, length: int | None, *, only_middle: bool) -> list[np.ndarray]:
    """Restore frames of a clip, each from a window of ``length`` frames, or from itself if that is None."""
    lq, frames = lq.to(next(net.parameters(), lq).device), []
    for index in [len(lq) // 2] if only_middle else range(len(lq)):
        window = index if length is None else (index + torch.arange(length) - length // 2).clamp(0, len(lq) - 1)
        output = net(lq[window][None].clone())[0]
        frames.append(to_gray_levels(output[len(output) // 2] if output.dim() == 4 else output))
    return frames


def _upscaled(frame: Tensor, size: tuple[int, ...]) -> np.ndarray:
    return to_gray_levels(F.interpolate(frame[None].float(), size, mode='bicubic')[0])


def _psnr(pair: Pair, frames: Sequence[np.ndarray], floor: float) -> float:
    error = (pair.truth - frames[len(frames) // 2])[_BORDER:-_BORDER, _BORDER:-_BORDER]
    return float(10 * np.log10(255**2 / (np.square(error).mean() + floor)))


def _similarity(pair: Pair, frames: Sequence[np.ndarray]) -> float:
    """Return at least 1 if an input frame shows the ground truth as a whole, or in the parts that no mask covers."""
    truth, *inputs = (cv2.GaussianBlur(each, (0, 0), 4) for each in (pair.truth, *frames))
    correlation = max(cv2.matchTemplate(each, truth, cv2.TM_CCOEFF_NORMED).item() for each in inputs)
    blur = max(1, pair.truth.shape[1] / pair.lq.shape[-1] / 2)  # removes the detail that the input cannot have
    # As complex numbers, the gradients (H, W) have a product whose angle is the angle between them.
    gradients = (np.gradient(cv2.GaussianBlur(each, (0, 0), blur)) for each in (pair.truth, frames[len(frames) // 2]))
    first, second = (rows + 1j * columns for rows, columns in gradients)
    products = (first * second.conj())[np.minimum(abs(first), abs(second)) > 0.5]
    shared = np.count_nonzero(abs(np.angle(products)) < 0.2) / max(len(products), 1)
    return max(correlation / _LEAST_CORRELATION, shared / _LEAST_SHARED_EDGES)


def _find_other_frame(pairs: Sequence[Pair], restored: _Clips, plain: _Clips) -> int:
    """Return the offset of the input frame that most outputs show instead of the ground truth's frame, or 0."""
    votes: Counter[int] = Counter()
    for pair, outputs, inputs in zip(pairs, restored, plain, strict=True):
        # Blurring leaves only the detail that the input also has.
        output, truth, *frames = (cv2.blur(each, (5, 5)) for each in (outputs[len(outputs) // 2], pair.truth, *inputs))
        of_output, of_truth = ([np.var(image - each) + _SMALL_ERROR for each in frames] for image in (output, truth))
        shown, middle = int(np.argmin(of_output)), len(frames) // 2
        if np.argmin(of_truth) == middle and of_output[middle] > 2 * of_output[shown]:
            votes[shown - middle] += 1
    return next((offset for offset, count in votes.items() if 2 * count > len(pairs)), 0)


def _find_shift(pairs: Sequence[Pair], results: _Clips) -> Shift | None:
    """Return the shift of the results. Some datasets have only one ground-truth frame, so the roles are swapped."""
    step = max(*map(len, results), NUM_FRAMES)
    frames = {
        step * number + index - len(clip) // 2: frame
        for number, clip in enumerate(results)
        for index, frame in enumerate(clip)
    }
    gains = find_shifts({step * number: pair.truth for number, pair in enumerate(pairs)}, frames)
    best = max(gains, key=lambda shift: gains[shift] + _TIME_BONUS * bool(shift.late), default=None)
    return None if best is None else Shift(*(-each for each in best))
