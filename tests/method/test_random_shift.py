import pytest
import torch

from dlvr_plugin.losses import shift_at_random


def test_zero_shift_leaves_input_and_rng_state_unchanged():
    clip = torch.rand(2, 3, 3, 8, 9)
    state = torch.random.get_rng_state()
    (same,) = shift_at_random([clip], 0)
    assert same is clip
    assert torch.equal(torch.random.get_rng_state(), state)


def test_crop_offset_is_uniform_and_shared_across_clips():
    rows, columns = torch.meshgrid(torch.arange(7.0), torch.arange(9.0), indexing='ij')
    clip = torch.stack((rows, columns)).expand(2, 3, 2, 7, 9)
    torch.manual_seed(0)
    counts = torch.zeros(4, 4)
    for _ in range(1600):
        part, other = shift_at_random([clip, clip[:, :1]], 4)
        top, left = (int(value) for value in part[0, 0, :, 0, 0])
        assert torch.equal(part, clip[..., top : top + 3, left : left + 5])
        assert torch.equal(other, part[:, :1])
        counts[top, left] += 1
    assert counts.min() > 60  # the expected count is 100, with a standard deviation of 9.7
    assert counts.max() < 140


def test_shift_equal_to_frame_size_is_rejected():
    with pytest.raises(ValueError, match='random_shift: 8 .*8x9'):
        shift_at_random([torch.rand(1, 1, 3, 8, 9)], 8)


@pytest.mark.parametrize(('width', 'count'), [(4, 8), (5, 4)])
def test_flips_give_every_symmetry_at_every_offset(width, count):
    frame = torch.arange(4 * width).view(4, width)
    crops = [frame[top : top + 2, left : left + width - 2] for top in (0, 1) for left in (0, 1)]
    expected = [each.flip(dims) for each in crops for dims in ((), (0,), (1,), (0, 1))]
    expected += [each.T for each in expected if count == 8]
    found = {str(shift_at_random([frame], 2, flip=True)[0].tolist()) for _ in range(400)}
    assert found == {str(each.tolist()) for each in expected}
    assert len(found) == 4 * count
