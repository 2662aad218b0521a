"""Backward-compatible ``metrics.optical_flow`` API from version 0.3 and earlier, implemented with OpenCV."""

import numpy as np

from dlvr_plugin.metrics.optical_flow import farneback_flow

Expansion = np.ndarray


def expand_frame(grey: np.ndarray) -> Expansion:
    """Return a grayscale frame (h, w) in the format that ``FlowSolver`` expects."""
    return grey.copy()


class FlowSolver:
    """Computes the optical flow between two frames that were preprocessed with ``expand_frame``."""

    def flow_between(self, previous: Expansion, current: Expansion) -> np.ndarray:
        """Return the optical flow (h, w, 2) from ``previous`` to ``current``."""
        return farneback_flow(previous, current)


class FlowTracker:
    """Computes the flow between consecutive frames of a sequence."""

    def __init__(self) -> None:
        self._last: Expansion | None = None

    def push(self, grey: np.ndarray) -> np.ndarray | None:
        """Return the flow (h, w, 2) from the previous frame to this one, or None for the first frame."""
        last, self._last = self._last, expand_frame(grey)
        return None if last is None else farneback_flow(last, grey)
