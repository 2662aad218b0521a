"""The metrics of judge.py. They have different blind spots, so no single one decides."""

from collections.abc import Iterable
from pathlib import Path

import cv2
import numpy as np
import torch

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.metrics.dists_network import DistsDistance
from dlvr_plugin.metrics.grid import grid
from dlvr_plugin.metrics.lpips_distance import LpipsDistance
from dlvr_plugin.metrics.psnr_ssim import psnr

CACHED = {'DISTS': 4, 'LPIPS': 4, 'LPIPS-VGG': 4, 'DINOv2': 4, 'PSNR': 2, 'Grid': 2, 'Chroma': 2, 'Drift': 2}
DECIMALS = {**CACHED, 'Flat': 2, 'Overshoot': 2}  # the last two also depend on the other crops and on the reference
_DINO = 'facebook/dinov2-small'
_PATCH = 14  # pixels


def chroma_noise(image: np.ndarray) -> float:
    """Return the RMS of the high-passed Cb and Cr of a BGR uint8 image, in code values. Colored specks raise it."""
    chroma = cv2.cvtColor(image.astype(np.float32), cv2.COLOR_BGR2YCrCb)[..., 1:]
    return float(np.sqrt(np.mean((chroma - cv2.GaussianBlur(chroma, (0, 0), 1.0)) ** 2)))


def color_drift(image: np.ndarray, truth: np.ndarray) -> float:
    """Return the largest difference between the channel means of two uint8 images, in code values."""
    return float(np.abs(image.mean((0, 1)) - truth.mean((0, 1))).max())


def flat_noise(image: np.ndarray, truth: np.ndarray) -> float:
    """Return the RMS fine detail of a BGR uint8 image in the flattest 15% of the ground truth, in code values."""
    image, truth = _gray(image), _gray(truth)
    activity = cv2.blur((truth - cv2.GaussianBlur(truth, (0, 0), 3.0)) ** 2, (9, 9))
    detail = image - cv2.GaussianBlur(image, (0, 0), 1.0)
    return float(np.sqrt(np.mean(detail[activity <= np.quantile(activity, 0.15)] ** 2)))


def overshoot(image: np.ndarray, reference: np.ndarray) -> float:
    """Return the gain of an image over a pixel-loss result, in the band with periods of 2.7 to 4 pixels.

    Real detail is uncorrelated with the prediction of a pixel-loss model, so the gain should be 1. A higher gain means
    that the predictable edges are oversharpened, which looks painted. The result is NaN if the reference is flat.
    """
    height, width = image.shape[:2]
    frequency = np.hypot(np.fft.fftfreq(height)[:, None], np.fft.fftfreq(width))
    band, window = (frequency >= 1 / 4) & (frequency <= 1 / 2.7), np.outer(np.hanning(height), np.hanning(width))
    found, base = (np.fft.fft2((each - each.mean()) * window)[band] for each in map(_gray, (image, reference)))
    return float(np.vdot(base, found).real / energy) if (energy := np.vdot(base, base).real) > 1e-3 else float('nan')


def phase_variation(images: Iterable[np.ndarray], scale: int) -> float:
    """Return how visible the input's pixel grid is in BGR uint8 images, in percent. It needs no ground truth.

    The energy of second differences is averaged for each of the ``scale`` sub-pixel phases, along rows and along
    columns. The result is the standard deviation over the phases, relative to their mean, or NaN for flat images.
    """
    energies = []
    for gray in map(_gray, images):
        squares = (np.diff(each, 2) ** 2 for each in (gray, gray.T))
        energies.append([[each[:, phase::scale].mean() for phase in range(scale)] for each in squares])
    energy = np.mean(energies, axis=0)
    return float(100 * np.mean(energy.std(1) / energy.mean(1))) if energy.mean(1).all() else float('nan')


def _gray(image: np.ndarray) -> np.ndarray:
    return cv2.cvtColor(image.astype(np.float32), cv2.COLOR_BGR2GRAY)


class Scorer:
    """Computes all metrics of a crop. A weights argument of None downloads torchvision's file on first use."""

    def __init__(self, *, alexnet: Path | None, vgg16: Path | None) -> None:
        try:
            from transformers import AutoModel
        except ModuleNotFoundError as error:
            raise DataError('The DINOv2 distance requires transformers. Run pip install transformers.') from error
        self.dists = DistsDistance(weights=vgg16)
        self.lpips, self.lpips_vgg = LpipsDistance('alex', weights=alexnet), LpipsDistance('vgg', weights=vgg16)
        # By default, recent versions also download compiled kernels.
        self.dino = AutoModel.from_pretrained(_DINO, use_kernels=False).eval()

    def __call__(self, truth: np.ndarray, restored: list[np.ndarray]) -> list[dict[str, float]]:
        """Score several restorations of one ground-truth crop. All images are BGR uint8 arrays (h, w, 3)."""
        maps, token = self.dists.maps(truth), self._class_token(truth)
        alex, vgg = self.lpips.features(truth), self.lpips_vgg.features(truth)
        return [
            {
                'DISTS': self.dists.distance(self.dists.maps(image), maps),
                'LPIPS': self.lpips.distance(self.lpips.features(image), alex),
                'LPIPS-VGG': self.lpips_vgg.distance(self.lpips_vgg.features(image), vgg),
                'DINOv2': 1 - torch.cosine_similarity(self._class_token(image), token).item(),
                'PSNR': psnr(image, truth),
                'Grid': grid(image, truth),
                'Chroma': chroma_noise(image),
                'Drift': color_drift(image, truth),
            }
            for image in restored
        ]

    @torch.no_grad()
    def _class_token(self, image: np.ndarray) -> torch.Tensor:
        # The image is cropped to whole patches, because resizing would hide the finest artifacts.
        height, width = (side - side % _PATCH for side in image.shape[:2])
        rgb = torch.from_numpy(image[:height, :width, ::-1].copy()) / 255
        normalized = (rgb - torch.tensor([0.485, 0.456, 0.406])) / torch.tensor([0.229, 0.224, 0.225])
        return self.dino(pixel_values=normalized.permute(2, 0, 1)[None]).pooler_output
