"""Support for non-ASCII image paths in BasicSR. OpenCV cannot open such paths on Windows."""

from pathlib import Path
from typing import Any

import cv2
import numpy as np

from dlvr_plugin.core.basicsr_api import from_basicsr, is_missing


class UnicodeOpenCV:
    """A drop-in replacement for the ``cv2`` module that uses Python file I/O to support non-ASCII paths."""

    def __getattr__(self, name: str) -> Any:
        return getattr(cv2, name)

    @staticmethod
    def imread(path: str, flags: int = cv2.IMREAD_COLOR) -> np.ndarray | None:
        """Read an image, or return None if it cannot be read or decoded, as ``cv2.imread`` does."""
        try:
            content = Path(path).read_bytes()
        except OSError:
            return None
        return cv2.imdecode(np.frombuffer(content, np.uint8), flags) if content else None

    @staticmethod
    def imwrite(path: str, image: np.ndarray, params: Any = None) -> bool:
        """Write an image and return True on success, as ``cv2.imwrite`` does."""
        is_encoded, content = cv2.imencode(Path(path).suffix, image, params or [])
        if is_encoded:
            Path(path).write_bytes(content.tobytes())
        return is_encoded


def install() -> None:
    """Replace ``cv2`` with ``UnicodeOpenCV`` in the BasicSR modules that read test frames and write results."""
    for name in ('data.data_util', 'utils.img_util'):
        if not is_missing(module := from_basicsr(name)) and getattr(module, 'cv2', None) is cv2:
            module.cv2 = UnicodeOpenCV()
