import cv2
import numpy as np
import pytest

from dlvr_plugin.metrics.tof import crop_slices, flow_distance, tof
from tests.helpers import VID4, needs_data


def constant_flow(x, y, size=(64, 80)):
    return np.tile(np.array([x, y], np.float32), (*size, 1))


def test_flow_distance_matches_expected_values_for_constant_flows():
    flow, truth = constant_flow(3, 0), constant_flow(0, 4)
    assert flow_distance(flow, truth) == pytest.approx(5)
    assert flow_distance(flow, truth, norm='absolute') == pytest.approx(7)
    assert flow_distance(flow, flow) == 0


def test_border_and_tecogan_crops_select_the_expected_region():
    flow = constant_flow(0, 0)
    flow[:8], flow[:, :8] = 100, 100
    assert flow_distance(flow, constant_flow(0, 0), crop='border', crop_border=8) == 0
    # TecoGAN's script keeps the largest centered multiple of 32 that removes at least 16 pixels.
    assert crop_slices((576, 720), 'tecogan', 0) == (slice(16, 560), slice(8, 712))
    assert crop_slices((64, 80), 'tecogan', 0) == (slice(16, 48), slice(8, 72))
    with pytest.raises(ValueError, match='40x80.*too small.*tecogan'):
        crop_slices((40, 80), 'tecogan', 0)


def test_tof_of_static_output_equals_gt_flow_magnitude(moving):
    truth, still = moving(2, 0), moving(0, 0)
    assert tof(still[0], still[1], truth[0], truth[1], crop='border', crop_border=16) == pytest.approx(2, abs=0.1)
    assert tof(truth[0], truth[1], truth[0], truth[1]) == 0


@needs_data(VID4)
def test_tof_matches_reference_on_real_frames():
    for clip in ('calendar', 'city'):
        truth = [cv2.imread(str(path)) for path in sorted((VID4 / clip).iterdir())[10:13]]
        restored = [cv2.GaussianBlur(frame, (0, 0), 1.5) for frame in truth]
        for t in (1, 2):
            flows = []
            for frames in (restored, truth):
                previous, current = (cv2.cvtColor(frame, cv2.COLOR_BGR2GRAY) for frame in frames[t - 1 : t + 1])
                flows.append(cv2.calcOpticalFlowFarneback(previous, current, None, 0.5, 3, 15, 3, 5, 1.2, 0))
            difference = np.absolute(flows[0] - flows[1])
            expected = np.sqrt((difference * difference).sum(axis=-1)).mean()
            assert tof(restored[t - 1], restored[t], truth[t - 1], truth[t]) == pytest.approx(expected, abs=1e-5)


def test_squared_tof_is_the_mean_squared_error_of_the_flow(moving):
    truth, restored = moving(3, 1)[:2], moving(1, 0)[:2]
    grays = [[cv2.cvtColor(frame, cv2.COLOR_BGR2GRAY) for frame in pair] for pair in (restored, truth)]
    flows = [cv2.calcOpticalFlowFarneback(*pair, None, 0.5, 3, 15, 3, 5, 1.2, 0) for pair in grays]
    assert tof(*restored, *truth, norm='squared') == pytest.approx(np.mean((flows[0] - flows[1]) ** 2), rel=1e-5)
