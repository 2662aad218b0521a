"""Per-frame JPEG compression."""

from collections.abc import Sequence

import cv2
from torch import Tensor

from dlvr_plugin.data.degradations import to_frames, to_images


def compress_jpeg(frames: Tensor, qualities: Sequence[int]) -> Tensor:
    """Encode and decode each frame as a JPEG with its own quality (1 to 100) and 4:2:0 chroma subsampling.

    The input frames (T, 3, H, W) are clamped to [0, 1], and the output values are multiples of 1/255.
    """
    result = []
    for image, quality in zip(to_images(frames.clamp(0, 1)), qualities, strict=True):
        is_coded, data = cv2.imencode('.jpg', image[..., ::-1], [cv2.IMWRITE_JPEG_QUALITY, quality])
        decoded = cv2.imdecode(data, cv2.IMREAD_COLOR)
        assert is_coded
        assert decoded is not None
        result.append(decoded[..., ::-1])
    return to_frames(result, 1).contiguous()
