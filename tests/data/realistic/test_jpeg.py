import io

import numpy as np
import pytest
import torch
from PIL import Image

from dlvr_plugin.data.realistic.stages import blur, blur_kernels, compress_jpeg


def smooth_frames(num_frames: int = 2, height: int = 50, width: int = 61) -> torch.Tensor:
    torch.manual_seed(0)
    wide = [4.0] * num_frames
    kernels = blur_kernels('gaussian', size=21, sigma_x=wide, sigma_y=wide, angle=wide, beta=[1.0] * num_frames)
    frames = blur(torch.rand(num_frames, 3, height, width), kernels)
    return (frames - frames.min()) / (frames.max() - frames.min())


@pytest.mark.parametrize('quality', [10, 50, 95])
def test_jpeg_compression_matches_pillow(quality):
    frames = smooth_frames()
    actual = compress_jpeg(frames, [quality] * 2)
    for frame, decoded in zip(frames, actual, strict=True):
        image = Image.fromarray(frame.mul(255).round().byte().permute(1, 2, 0).numpy())
        file = io.BytesIO()
        image.save(file, 'jpeg', quality=quality, subsampling='4:2:0')
        expected = np.asarray(Image.open(file)).astype(int)
        difference = np.abs(decoded.mul(255).round().permute(1, 2, 0).numpy() - expected)
        assert difference.max() <= 2  # Pillow implements the same transforms differently
        assert difference.mean() < 0.1


def test_jpeg_quality_is_applied_per_frame():
    frames = smooth_frames(1).expand(3, -1, -1, -1)
    decoded = compress_jpeg(frames, [10, 50, 95])
    errors = (decoded - frames).square().mean((1, 2, 3)).tolist()
    assert errors[0] > 2 * errors[1] > 4 * errors[2]
