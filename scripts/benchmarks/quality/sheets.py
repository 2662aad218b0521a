"""Contact sheets and blind pairs. Images are BGR uint8 arrays (h, w, 3)."""

import itertools
import random
from collections.abc import Mapping, Sequence
from pathlib import Path

import numpy as np
import torch

from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.data.clips.images import draw_label, image_bytes, line_up

Crops = Mapping[str, np.ndarray]
SIZE = 192  # of a crop, in pixels
_ROWS = 4  # per contact sheet


def to_tensor(images: np.ndarray) -> torch.Tensor:
    """Convert images (N, h, w, 3) to RGB (N, 3, h, w) in [0, 1]."""
    return torch.from_numpy(images[..., ::-1].copy()).permute(0, 3, 1, 2) / 255


def to_images(rgb: torch.Tensor) -> np.ndarray:
    """Undo ``to_tensor``, with clipping and rounding."""
    return (255 * rgb.clamp(0, 1)).round().byte().flip(1).permute(0, 2, 3, 1).contiguous().cpu().numpy()


def grid_corners(shape: Sequence[int], rows: int, columns: int) -> list[tuple[int, ...]]:
    """Return the top left corners of crops that are spread evenly over an image. A single crop is centered."""
    spare = (max(side - SIZE, 0) for side in shape[:2])
    starts = (np.linspace(0, room, n) if n > 1 else [room / 2] for room, n in zip(spare, (rows, columns), strict=True))
    return list(itertools.product(*(sorted({int(start) for start in each}) for each in starts)))


def crops_of(folders: Mapping[str, Path], counts: Mapping[str, tuple[int, int]]) -> Crops:
    """Return crops of the middle frame of each clip. Each set has its own numbers of rows and columns."""
    crops = {}
    for name, folder in folders.items():
        for clip in (reader := ClipReader(folder)).names:
            (frame,) = reader.read_frames(clip, middle := reader.num_frames(clip) // 2, middle + 1)
            for top, left in grid_corners(frame.shape, *counts[name]):
                crops[f'{name}/{clip} y{top} x{left}'] = frame[top : top + SIZE, left : left + SIZE].copy()
    return crops


def zoomed(image: np.ndarray, zoom: int) -> np.ndarray:
    """Magnify an image by repeating its pixels, which hides no artifacts."""
    return image.repeat(zoom, 0).repeat(zoom, 1)


def contact_sheet(methods: Mapping[str, Crops], names: Sequence[str], zoom: int = 2) -> np.ndarray:
    """Draw one row per named crop, with one labeled column per method."""

    def labeled(text: str, image: np.ndarray) -> np.ndarray:
        label = draw_label(text)[:, : image.shape[1]]
        return np.vstack((np.pad(label, ((0, 0), (0, image.shape[1] - label.shape[1]), (0, 0)), 'edge'), image))

    rows = (
        [labeled(f'{method}: {name}', zoomed(crops[name], zoom)) for method, crops in methods.items()] for name in names
    )
    return np.vstack([line_up(row) for row in rows])


def sheet_files(methods: Mapping[str, Crops]) -> dict[str, bytes]:
    """Return the contact sheets of all crops by file name."""
    names = list(next(iter(methods.values())))
    sheets = (contact_sheet(methods, names[start : start + _ROWS]) for start in range(0, len(names), _ROWS))
    return {f'sheet_{number}.png': image_bytes(Path('sheet.png'), each) for number, each in enumerate(sheets, 1)}


def blind_pairs(methods: Mapping[str, Crops], reference: str, seed: int = 0) -> list[tuple[np.ndarray, dict[str, str]]]:
    """Pair each crop of each method with the reference, at 100% above 200%, without labels and in random order.

    Each method is on the left in half of its pairs, so a rater's preference for one side cancels out.

    Returns:
        Each image with its key, which names the crop and the methods on the left and the right.
    """
    rng, pairs = random.Random(seed), []
    for method in (each for each in methods if each != reference):
        for index, name in enumerate(rng.sample(list(methods[method]), len(methods[method]))):
            left, right = (method, reference) if index % 2 else (reference, method)
            halves = []
            for image in (methods[left][name], methods[right][name]):
                margin = image.shape[1] // 2
                small = np.pad(image, ((0, 8), (margin, image.shape[1] - margin), (0, 0)), constant_values=255)
                halves.append(np.vstack((small, zoomed(image, 2))))
            pairs.append((line_up(halves), {'crop': name, 'left': left, 'right': right}))
    rng.shuffle(pairs)
    return pairs
