"""Image checks, cropping, and a per-frame cache for intermediate results that several metrics share."""

import threading
from collections.abc import Callable, Hashable
from typing import Any, TypeVar

import cv2
import numpy as np

from dlvr_plugin.core.choices import Crop
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.metrics.spec import TooSmallError

_Result = TypeVar('_Result')


class Frame:
    """A video frame with a cache for intermediate results, such as optical flow, that are shared between metrics.

    Attributes:
        image: BGR uint8 image (h, w, 3).
        previous: The preceding frame, or None if this is the first frame or ``forget_previous`` has been called.
    """

    def __init__(self, image: np.ndarray, previous: 'Frame | None' = None) -> None:
        self.image, self.previous = image, previous
        self._results: dict[Hashable, Any] = {}
        self._of_pair: set[Hashable] = set()
        # Locks are only acquired from a frame to its predecessor, which rules out deadlocks.
        self._lock = threading.RLock()

    def once(self, key: Hashable, compute: Callable[[], _Result], *, of_pair: bool = False) -> _Result:
        """Return a cached result, computing it on first access.

        Args:
            key: Cache key.
            compute: Function that computes the result.
            of_pair: Whether the result also depends on the previous frame, as optical flow does. If True,
                ``forget_previous`` removes it from the cache.
        """
        with self._lock:
            if key not in self._results:
                self._results[key] = compute()
                if of_pair:
                    self._of_pair.add(key)
            return self._results[key]

    def forget_previous(self) -> None:
        """Release the previous frame and the results computed from it, to limit memory use."""
        with self._lock:
            self.previous = None
            for key in self._of_pair:
                del self._results[key]
            self._of_pair.clear()


def check_images(img: np.ndarray, img2: np.ndarray) -> None:
    """Check that both images are uint8 arrays of the same shape: BGR (h, w, 3), or gray (h, w) or (h, w, 1).

    Raises:
        InvalidValueError: If a dtype or shape is wrong, or the sizes differ.
    """
    for image in (img, img2):
        if image.dtype != np.uint8 or image.ndim < 2 or image.shape[2:] not in ((), (1,), (3,)):
            raise InvalidValueError(
                f'Images must be uint8 with shape (h, w, 3) or (h, w), got {image.dtype} {image.shape}.'
            )
    if img.shape[2:] != img2.shape[2:]:
        raise InvalidValueError(f'The images have different channels: got the shapes {img.shape} and {img2.shape}.')
    if img.shape != img2.shape:
        raise InvalidValueError(f'The images have different sizes: {img.shape[:2]} and {img2.shape[:2]} (h, w).')


def check_size(image: np.ndarray, smallest: int, label: str) -> None:
    """Check that an image meets the minimum height and width of a network or flow estimator.

    Raises:
        TooSmallError: If the image is too small.
    """
    if min(image.shape[:2]) < smallest:
        raise TooSmallError(
            f'{label} requires images of at least {smallest}x{smallest} pixels, got {image.shape[:2]} (h, w).'
        )


def resolve_crop(crop: Crop | None, crop_border: int | None) -> tuple[Crop, int]:
    """Return the region and the border for the options of a metric that evaluates whole frames by default.

    >>> resolve_crop(None, None), resolve_crop(None, 4), resolve_crop('border', None)
    (('none', 8), ('border', 4), ('border', 8))
    """
    return crop or ('border' if crop_border else 'none'), 8 if crop_border is None else crop_border


def crop_slices(size: tuple[int, ...], crop: Crop | None, crop_border: int | None) -> tuple[slice, slice]:
    """Return the row and column slices that crop a frame of size (h, w).

    'border' removes ``crop_border`` pixels from each edge. 'tecogan' takes the center crop of TecoGAN's evaluation
    script: the largest multiple of 32 pixels that is at least 16 pixels smaller than the frame. See ``resolve_crop``
    for None.

    Raises:
        TooSmallError: If the crop would be empty.
    """
    crop, crop_border = resolve_crop(crop, crop_border)
    if crop == 'none':
        return slice(None), slice(None)
    slices = []
    for side in size[:2]:
        kept = (side - 16) // 32 * 32 if crop == 'tecogan' else side - 2 * crop_border
        if kept <= 0:
            raise TooSmallError(
                f'Frame size {size[0]}x{size[1]} is too small for crop={crop!r} with crop_border {crop_border}.'
            )
        start = (side - kept) // 2
        slices.append(slice(start, start + kept))
    return slices[0], slices[1]


def to_grey(image: np.ndarray) -> np.ndarray:
    """Convert a BGR image (h, w, 3) or a gray image to a uint8 grayscale image (h, w)."""
    return image.reshape(image.shape[:2]) if is_grey(image) else cv2.cvtColor(image, cv2.COLOR_BGR2GRAY)


def is_grey(image: np.ndarray) -> bool:
    """Return True if an image has the shape (h, w) or (h, w, 1)."""
    return image.shape[2:] in ((), (1,))


def in_color(image: np.ndarray) -> np.ndarray:
    """Return a BGR image (h, w, 3). A gray image gets three equal channels."""
    return cv2.cvtColor(image, cv2.COLOR_GRAY2BGR) if is_grey(image) else image
