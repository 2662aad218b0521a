"""The control for a gentler loss: a stronger result, blended with the starting model's until the PSNR is the same.

"Ours, blended" mixes our result with the starting model's pixels until it reaches the PSNR of the last --loss, or comes
as close as it can. Without an added loss, the tables blend the backbone recipe's result to our PSNR instead.
"""

from pathlib import Path

import numpy as np

from dlvr_plugin.core.filesystem.files import atomic_folder
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.data.preparation.build import write_clip
from dlvr_plugin.runs.evaluation.protocol import Protocol

_STRENGTHS = np.linspace(0, 1, 101)


def _psnr_by_strength(gt: Path, start: Path, result: Path) -> np.ndarray:
    """Return the PSNR of each blend, on the frames and pixels that the tables use."""
    readers, inner = list(map(ClipReader, (gt, start, result))), slice(Protocol.crop_border, -Protocol.crop_border)
    clips = []
    for clip in readers[0].names:
        errors = []
        for frames in zip(*(each.read_frames(clip) for each in readers), strict=True):
            truth, first, last = (each[inner, inner].ravel() / 255 for each in frames)
            error, change = first - truth, last - first
            errors.append(np.polyval([change @ change, 2 * change @ error, error @ error], _STRENGTHS) / truth.size)
        clips.append(-10 * np.log10(errors[1:-1] or errors).mean(0))
    return np.mean(clips, 0)


def blend_like(gt: Path, start: Path, strong: Path, gentle: Path) -> Path:
    """Write the strongest blend of two folders of clips that reaches the PSNR of ``gentle``, and return its folder.

    This is ``strong`` itself if its PSNR is high enough. If no blend reaches the PSNR, the closest one is used.
    """
    curve, wanted = _psnr_by_strength(gt, start, strong), _psnr_by_strength(gt, start, gentle)[-1]
    if (strength := _STRENGTHS[curve >= min(wanted, curve.max())][-1]) == 1:
        return strong
    if not (folder := strong.with_name(f'{start.name}_{strong.name}_{100 * strength:.0f}')).exists():
        first, last = ClipReader(start), ClipReader(strong)
        with atomic_folder(folder) as partial:
            for clip in first.names:
                pairs = zip(first.read_frames(clip), last.read_frames(clip), strict=True)
                blends = ((1 - strength) * a + strength * b for a, b in pairs)
                write_clip(partial / clip, (each.round().astype(np.uint8) for each in blends))
    return folder
