"""Frame index computation for sliding windows, with padding at the start and end of a clip."""

from typing import Literal

Padding = Literal['replicate', 'reflection', 'reflection_circle', 'circle']


def window_indices(center: int, length: int, num_frame: int, padding: Padding) -> list[int]:
    """Return the indices of a window of ``num_frame`` frames (an odd number) centered on one frame of a clip.

    The result matches BasicSR's ``generate_frame_indices``, which single-image forks of BasicSR have removed.

    >>> window_indices(0, 10, 5, 'reflection_circle')
    [4, 3, 0, 1, 2]
    """
    reach, last = num_frame // 2, length - 1

    def padded(index: int) -> int:
        if 0 <= index <= last:
            return index
        end, inward = (0, 1) if index < 0 else (last, -1)
        return {
            'replicate': end,
            'reflection': 2 * end - index,
            'reflection_circle': center + inward * reach + end - index,
            'circle': index + inward * num_frame,
        }[padding]

    return [padded(index) for index in range(center - reach, center + reach + 1)]
