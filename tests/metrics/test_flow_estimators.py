import cv2
import numpy as np
import pytest
import torch
from torchvision.models.optical_flow import Raft_Large_Weights, raft_large

from dlvr_plugin.core.errors import CheckpointError, InvalidValueError
from dlvr_plugin.metrics import warping_error
from dlvr_plugin.metrics.frames import to_grey
from dlvr_plugin.metrics.warping_error import RaftFlow, dis_flow


def test_dis_recovers_a_translation(moving):
    flow = dis_flow(*moving(3, -2, 2))
    assert flow.shape == (96, 128, 2)
    np.testing.assert_allclose(np.median(flow, axis=(0, 1)), (3, -2), atol=0.1)
    np.testing.assert_array_equal(flow, dis_flow(*moving(3, -2, 2)))  # no state carries over between calls


@pytest.mark.slow
def test_raft_matches_torchvision(texture, tmp_path):
    """The reference uses the same seeded weights and torchvision's own preprocessing."""
    model = raft_large(weights=None).eval()
    torch.save(model.state_dict(), tmp_path / 'raft.pth')
    estimate = RaftFlow(weights=tmp_path / 'raft.pth')
    assert estimate.origin.endswith('not the published raft_large_C_T_SKHT_V2-ff5fadd5.pth')
    first, second = texture[:128, :136], texture[5:133, 3:139]
    tensors = [torch.from_numpy(each[..., ::-1].copy()).permute(2, 0, 1)[None] for each in (first, second)]
    with torch.no_grad():
        expected = model(*Raft_Large_Weights.C_T_SKHT_V2.transforms()(*tensors))[-1][0].permute(1, 2, 0).numpy()
    np.testing.assert_allclose(estimate(first, second), expected, atol=1e-4)
    # Sizes that are not multiples of 8 are replicate-padded: here 3 top, 4 bottom, 2 left and 2 right.
    grown = [np.pad(each[:129, :132], ((3, 4), (2, 2), (0, 0)), mode='edge') for each in (texture, texture[5:, 3:])]
    found = estimate(texture[:129, :132], texture[5:134, 3:135])
    np.testing.assert_allclose(found, estimate(*grown)[3:-4, 2:-2], atol=1e-4)


def test_raft_rejects_weights_of_another_network(tmp_path):
    torch.save({'feature_encoder.convnormrelu.0.weight': torch.zeros(1)}, tmp_path / 'other.pth')
    with pytest.raises(CheckpointError, match='other.pth.*feature_encoder'):
        RaftFlow(weights=tmp_path / 'other.pth')


def test_raft_preserves_rng_state_and_rejects_small_frames(texture):
    before = torch.random.get_rng_state()
    estimate = RaftFlow(random_weights=True)
    assert torch.equal(torch.random.get_rng_state(), before)
    assert (estimate.is_random, estimate.is_published, 'not RAFT' in estimate.origin) == (True, False, True)
    with pytest.raises(InvalidValueError, match=r'RAFT.*128x128.*\(96, 176\)'):
        warping_error(texture[:96], texture[:96], flow='raft', frames='result', random_weights=True)


def test_dis_flow_does_not_depend_on_earlier_frame_sizes(moving):
    frames = moving(2, 1, num_frames=2)
    expected = cv2.DISOpticalFlow.create(cv2.DISOPTICAL_FLOW_PRESET_MEDIUM).calc(*map(to_grey, frames), None)
    dis_flow(*(frame[:16, :16] for frame in frames))
    np.testing.assert_allclose(dis_flow(*frames), expected, atol=1e-4)
