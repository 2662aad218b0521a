from itertools import pairwise

import cv2
import numpy as np
import pytest

from dlvr_plugin.metrics.optical_flow import farneback_flow


def test_flow_recovers_a_translation():
    texture = cv2.GaussianBlur(np.random.default_rng(0).integers(0, 256, (120, 160)).astype(np.uint8), (0, 0), 2)
    texture = cv2.equalizeHist(texture)
    flow = farneback_flow(texture, np.roll(texture, (1, 2), axis=(0, 1)))
    np.testing.assert_allclose(np.median(flow, axis=(0, 1)), (2, 1), atol=0.02)


def test_deprecated_flow_classes_match_farneback_flow(moving):
    with pytest.warns(FutureWarning):
        from dlvr_plugin.metrics.optical_flow import FlowSolver, FlowTracker, expand_frame
    greys = [cv2.cvtColor(frame, cv2.COLOR_BGR2GRAY) for frame in moving(1, 0)]
    tracker = FlowTracker()
    flows = [tracker.push(grey) for grey in greys]
    assert flows[0] is None
    for pair, flow in zip(pairwise(greys), flows[1:], strict=True):
        np.testing.assert_array_equal(flow, farneback_flow(*pair))
        np.testing.assert_array_equal(flow, FlowSolver().flow_between(*map(expand_frame, pair)))
