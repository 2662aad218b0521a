"""The control for a gentler loss: a stronger result, blended with the starting model's until the PSNR is the same."""

from pathlib import Path

import numpy as np
from clip_sets import derive

from dlvr_plugin.data.clips.clip_reader import ClipReader

_STRENGTHS = np.linspace(0, 1, 101)


def _psnr_by_strength(gt: Path, start: Path, result: Path) -> np.ndarray:
    readers, clips = list(map(ClipReader, (gt, start, result))), []
    for clip in readers[0].names:
        errors = []
        for frames in zip(*(each.read_frames(clip) for each in readers), strict=True):
            truth, first, last = (each.ravel() / 255 for each in frames)
            error, change = first - truth, last - first
            errors.append(np.polyval([change @ change, 2 * change @ error, error @ error], _STRENGTHS) / truth.size)
        clips.append(-10 * np.log10(errors).mean(0))
    return np.mean(clips, 0)


def blend_like(gt: Path, start: Path, strong: Path, gentle: Path) -> Path:
    """Write the strongest blend of two folders of clips that reaches the PSNR of ``gentle``, and return its folder.

    If no blend reaches the PSNR, the closest one is used.
    """
    curve, wanted = _psnr_by_strength(gt, start, strong), _psnr_by_strength(gt, start, gentle)[-1]
    strength = _STRENGTHS[curve >= min(wanted, curve.max())][-1]

    def blend(clip: str, frames: np.ndarray) -> np.ndarray:
        before = np.stack(list(ClipReader(start).read_frames(clip)))
        return ((1 - strength) * before + strength * frames).round().astype(np.uint8)

    return derive(strong, strong.parent / f'as_{gentle.parent.name}' / strong.name, blend)
