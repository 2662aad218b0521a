"""Small synthetic clips with real texture and known motion, rendered from scikit-image's sample photographs."""

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import cv2
import numpy as np
from skimage import data as photographs

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.filesystem.files import atomic_folder
from dlvr_plugin.core.progress_bar import progress_bar
from dlvr_plugin.data.degradations import Degradation
from dlvr_plugin.data.preparation.build import make_meta_info, prepare_store, write_clip
from dlvr_plugin.data.preparation.items import Processing


@dataclass(frozen=True, kw_only=True)
class Motion:
    """Camera motion between consecutive frames."""

    pan: tuple[float, float] = (0.0, 0.0)  # movement (x, y) of the view over the photograph, in pixels
    zoom: float = 1.0  # zoom factor, e.g. 1.002
    rotation: float = 0.0  # counterclockwise rotation in degrees
    foreground: tuple[float, float] | None = None  # movement (x, y) of a foreground disc in pixels, or None for no disc


# Clip 000 is one of the four clips that the REDS4 partition holds out for validation. It shows the top half of a
# photograph, and no other clip shows that half.
DEMO_CLIPS: dict[str, tuple[str, Motion]] = {
    '000': ('gravel_top', Motion(pan=(0.9, 0.3), rotation=0.05)),
    '001': ('astronaut', Motion(pan=(1.3, 0.6))),
    '002': ('coffee', Motion(zoom=1.003, foreground=(0.8, -0.5))),
    '003': ('gravel_bottom', Motion(pan=(-2.1, 0.4), rotation=0.1)),
    '004': ('immunohistochemistry', Motion(pan=(-0.7, 1.1), foreground=(1.2, 0.5))),
    '005': ('gravel_bottom', Motion(pan=(1.7, -0.6), rotation=-0.1)),
    '006': ('motorcycle', Motion(pan=(-1.1, 0.3), zoom=1.002)),
    '007': ('gravel_bottom', Motion(pan=(0.5, 0.5), rotation=0.15, foreground=(-0.9, 0.7))),
}


def load_photograph(name: str) -> np.ndarray:
    """Return a photograph bundled with scikit-image, (h, w, 3), RGB, uint8.

    The suffixes ``_top`` and ``_bottom`` select one half of the photograph.
    """
    whole, _, half = name.rpartition('_')
    if half in ('top', 'bottom'):
        return np.array_split(load_photograph(whole), 2)[half == 'bottom']
    if name == 'motorcycle':
        return photographs.stereo_motorcycle()[0]
    photo = getattr(photographs, name)()
    return photo if photo.ndim == 3 else np.repeat(photo[..., None], 3, axis=2)


def view_matrix(motion: Motion, frame: int, num_frames: int, size: tuple[int, int], photo: np.ndarray) -> np.ndarray:
    """Return the affine matrix (2, 3) that maps frame coordinates (x, y) to coordinates in the source photograph.

    The virtual camera is centered on the photograph halfway through the clip. It starts at a 1:1 pixel scale, so that
    the motion never causes aliasing.
    """
    time = frame - (num_frames - 1) / 2
    scale = motion.zoom**-frame
    angle = np.deg2rad(motion.rotation * time)
    turn = scale * np.array([[np.cos(angle), np.sin(angle)], [-np.sin(angle), np.cos(angle)]])
    frame_center = np.array([(size[1] - 1) / 2, (size[0] - 1) / 2])
    photo_center = np.array([(photo.shape[1] - 1) / 2, (photo.shape[0] - 1) / 2])
    shift = photo_center + time * np.array(motion.pan) - turn @ frame_center
    return np.column_stack((turn, shift))


def render_clip(photo: np.ndarray, motion: Motion, *, num_frames: int, size: tuple[int, int]) -> Iterator[np.ndarray]:
    """Yield the frames (h, w, 3) of a clip rendered from a uint8 photograph (H, W, 3), in the same channel order.

    The photograph is mirrored wherever the view extends beyond its borders.
    """
    for frame in range(num_frames):
        matrix = view_matrix(motion, frame, num_frames, size, photo)
        view = _sample(photo, matrix, size)
        if motion.foreground is not None:
            time = frame - (num_frames - 1) / 2
            center = np.array([size[1] / 2, size[0] / 2]) + time * np.array(motion.foreground)
            view = _paste_disc(view, photo, center, radius=min(size) / 6)
        yield view


def _sample(photo: np.ndarray, matrix: np.ndarray, size: tuple[int, int]) -> np.ndarray:
    flags = cv2.INTER_CUBIC | cv2.WARP_INVERSE_MAP
    return cv2.warpAffine(photo, matrix, size[::-1], flags=flags, borderMode=cv2.BORDER_REFLECT_101)


def _paste_disc(view: np.ndarray, photo: np.ndarray, center: np.ndarray, radius: float) -> np.ndarray:
    """Draw a soft-edged disc centered at (x, y) as a moving foreground object.

    The disc is textured with the flipped photograph, and the texture moves with the disc.
    """
    height, width = view.shape[:2]
    flipped = np.ascontiguousarray(photo[::-1, ::-1])
    shift = np.array([photo.shape[1] / 3, photo.shape[0] / 3]) - center
    texture = _sample(flipped, np.column_stack((np.eye(2), shift)), (height, width))
    rows, columns = np.mgrid[:height, :width]
    distance = np.hypot(columns - center[0], rows - center[1])
    alpha = np.clip(radius - distance + 0.5, 0, 1)[..., None]
    return np.rint(alpha * texture + (1 - alpha) * view).astype(np.uint8)


def make_demo_clips(root: Path, *, num_frames: int = 100, size: tuple[int, int] = (192, 256)) -> None:
    """Generate the demo clips in the REDS layout: ``train_sharp``, ``train_sharp_bicubic/X4`` and meta files.

    BasicSR's REDS datasets require 100 frames per clip. ``size`` is the frame height and width.

    Raises:
        InvalidValueError: The height or width is not a multiple of 4.
        FileExistsError: The folder already exists.
    """
    if size[0] % 4 or size[1] % 4:
        raise InvalidValueError(f'Height and width must be multiples of 4, got {size[0]}x{size[1]}.')
    with atomic_folder(root) as partial:
        for name, (photograph, motion) in progress_bar(DEMO_CLIPS.items(), desc='Demo clips', unit='clip'):
            photo = cv2.cvtColor(load_photograph(photograph), cv2.COLOR_RGB2BGR)
            write_clip(partial / 'train_sharp' / name, render_clip(photo, motion, num_frames=num_frames, size=size))
        prepare_store(
            partial / 'train_sharp',
            partial / 'train_sharp_bicubic' / 'X4',
            processing=Processing(codec='png', degradation=Degradation(scale=4)),
        )
        meta_info = partial / 'meta_info_demo_GT.txt'
        make_meta_info(partial / 'train_sharp', meta_info)
        val_line = meta_info.read_text(encoding='utf-8').splitlines(keepends=True)[0]
        (partial / 'meta_info_demo_val_GT.txt').write_text(val_line, encoding='utf-8')
