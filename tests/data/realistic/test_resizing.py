import pytest
import torch
import torch.nn.functional as F

from dlvr_plugin.data.realistic.stages import resize, scaled_size


@pytest.mark.parametrize('mode', ['bilinear', 'bicubic'])
@pytest.mark.parametrize('size', [(17, 40), (48, 50), (40, 23)])
def test_resize_matches_torch_interpolate(mode, size):
    frames = torch.rand(2, 3, 32, 41)
    expected = F.interpolate(frames, size=size, mode=mode, align_corners=False)
    torch.testing.assert_close(resize(frames, size, mode), expected, atol=2e-5, rtol=0)


def test_area_resize_by_integer_factor_matches_average_pooling():
    frames = torch.rand(2, 3, 32, 48)
    torch.testing.assert_close(resize(frames, (8, 16), 'area'), F.avg_pool2d(frames, (4, 3)), atol=1e-6, rtol=0)


def test_area_resize_weights_partially_covered_pixels():
    row = torch.tensor([3.0, 6.0, 9.0]).expand(1, 1, 2, 3)
    torch.testing.assert_close(resize(row, (2, 2), 'area')[0, 0, 0], torch.tensor([4.0, 8.0]))  # (3 + 6/2) / 1.5


@pytest.mark.parametrize(
    ('size', 'factor', 'of', 'expected'),
    [
        ((100, 200), 0.5, (100, 200), (50, 100)),
        ((100, 200), 1.27, (100, 200), (127, 254)),
        ((100, 200), 0.01, (100, 200), (16, 32)),  # the aspect ratio is preserved
        ((100, 200), 0.5, (25, 50), (16, 32)),
        ((100, 200), 1.0, (25, 50), (25, 50)),
        ((12, 40), 0.1, (12, 40), (12, 40)),  # small frames are not downscaled further
        ((12, 40), 2.0, (12, 40), (24, 80)),
        ((32, 32), 0.5, (8, 8), (16, 16)),
    ],
)
def test_scaled_size_enforces_minimum_side_length(size, factor, of, expected):
    assert scaled_size(size, factor, of) == expected
