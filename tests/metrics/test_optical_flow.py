import cv2
import numpy as np

from dlvr_plugin.metrics.tof import farneback_flow


def test_flow_recovers_a_translation():
    texture = cv2.GaussianBlur(np.random.default_rng(0).integers(0, 256, (120, 160)).astype(np.uint8), (0, 0), 2)
    texture = cv2.equalizeHist(texture)
    flow = farneback_flow(texture, np.roll(texture, (1, 2), axis=(0, 1)))
    np.testing.assert_allclose(np.median(flow, axis=(0, 1)), (2, 1), atol=0.02)
