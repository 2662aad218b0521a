"""Farneback dense optical flow, with the parameters used by the tOF metric."""

import cv2
import numpy as np


def farneback_flow(previous: np.ndarray, current: np.ndarray) -> np.ndarray:
    """Return the flow (h, w, 2) between two grayscale uint8 frames (h, w), as float32 x and y displacements in pixels.

    Source: Farneback, Two-frame motion estimation based on polynomial expansion, with the parameters of TecoGAN.
    """
    flow = np.empty((*current.shape, 2), np.float32)
    return np.asarray(cv2.calcOpticalFlowFarneback(previous, current, flow, 0.5, 3, 15, 3, 5, 1.2, 0))
