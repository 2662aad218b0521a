"""DISTS: a perceptual distance that compares the structure and texture of VGG16 features."""

import importlib.metadata
from pathlib import Path
from typing import Annotated

import numpy as np
import torch
import torch.nn.functional as F
import torchvision
from torch import Tensor, nn
from torchvision.transforms.functional import resize

from dlvr_plugin.core.choices import Crop, DistsSize
from dlvr_plugin.core.declarations import NOT_NEGATIVE
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.random_state import seeded_on_cpu
from dlvr_plugin.metrics.frames import Frame, check_images, check_size, crop_slices, in_color
from dlvr_plugin.metrics.spec import MetricContext, MetricSpec, WeightsSpec, for_basicsr, register
from dlvr_plugin.weights.checkpoint import read_hashed_checkpoint
from dlvr_plugin.weights.pretrained import (
    load_weights,
    missing_published,
    published_digest,
    read_file_or_published,
    read_published,
)

_BACKBONE_URL = torchvision.models.VGG16_Weights.IMAGENET1K_V1.url
# The same file as in the DISTS-pytorch package, with its SHA-256 prefix in the name.
_LEARNED_URL = 'https://github.com/chaofengc/IQA-PyTorch/releases/download/v0.1-weights/DISTS_weights-f5e65c96.pth'
_PACKAGE, _FILE_IN_PACKAGE = 'DISTS-pytorch', 'DISTS_pytorch/weights.pt'
# Output channels of the VGG16 convolutions per stage, and each stage's first index in torchvision's ``features``.
_STAGES = ((64, 64), (128, 128), (256,) * 3, (512,) * 3, (512,) * 3)
_FIRST_LAYERS = (0, 5, 10, 17, 24)
_CHANNELS = (3, *(channels[-1] for channels in _STAGES))  # compared maps: the image and the output of each stage
_MEAN, _STD = (0.485, 0.456, 0.406), (0.229, 0.224, 0.225)
_STABLE = 1e-6  # c1 and c2 of the paper
_MIN_SIDE = 32  # pixels; for smaller images, the last feature maps are a single pixel and have no structure
_SHORTER_SIDE = 256
Maps = list[Tensor]


class DistsNetwork(nn.Module):
    """The DISTS backbone (VGG16 with L2 pooling) and the per-channel weights of the distance.

    Shape legend: the feature maps of stage k have size (h_k, w_k) and C_k channels (3 to 512, 1475 in total).

    Attributes:
        alpha: Texture weights (1475,), concatenated over all stages.
        beta: Structure weights (1475,). ``alpha`` and ``beta`` together sum to 1.
    """

    window: Tensor
    mean: Tensor
    std: Tensor

    def __init__(self) -> None:
        super().__init__()
        layers, before = {}, 3
        for first, stage in zip(_FIRST_LAYERS, _STAGES, strict=True):
            for index, channels in enumerate(stage):
                layers[str(first + 2 * index)] = nn.Conv2d(before, channels, 3, padding=1)  # odd offsets are ReLUs
                before = channels
        self.features = nn.ModuleDict(layers)  # uses torchvision's parameter names
        line = torch.hann_window(5, periodic=False)[1:-1]
        window = torch.outer(line, line)
        self.register_buffer('window', (window / window.sum())[None, None], persistent=False)
        self.register_buffer('mean', torch.tensor(_MEAN)[:, None, None], persistent=False)
        self.register_buffer('std', torch.tensor(_STD)[:, None, None], persistent=False)
        self.register_buffer('alpha', torch.zeros(sum(_CHANNELS)), persistent=False)
        self.register_buffer('beta', torch.zeros(sum(_CHANNELS)), persistent=False)

    def weigh(self, alpha: Tensor, beta: Tensor) -> None:
        """Set the DISTS texture and structure weights, normalized so that they sum to 1."""
        total = alpha.sum() + beta.sum()
        self.alpha, self.beta = alpha.flatten() / total, beta.flatten() / total

    def forward(self, x: Tensor) -> Maps:
        """Extract the DISTS features of an image (1, 3, H, W), RGB in [0, 1].

        The result contains the image itself, followed by the feature maps (1, C_k, h_k, w_k) of each VGG16 stage.
        """
        maps = [x]
        x = (x - self.mean) / self.std
        for stage, (first, channels) in enumerate(zip(_FIRST_LAYERS, _STAGES, strict=True)):
            if stage:
                x = self._pool(x)
            for index in range(len(channels)):
                x = F.relu(self.features[str(first + 2 * index)](x), inplace=True)
            maps.append(x)
        return maps

    def _pool(self, x: Tensor) -> Tensor:
        """Downsample by 2 with L2 pooling (the root mean square under a Hann window)."""
        window = self.window.expand(x.shape[1], -1, -1, -1)
        return (F.conv2d(x.square(), window, stride=2, padding=1, groups=x.shape[1]) + 1e-12).sqrt()

    def distance(self, first: Maps, second: Maps) -> Tensor:
        """Return the scalar DISTS distance between two images, given their outputs from ``forward``."""
        similarity = torch.zeros((), device=self.alpha.device)
        weights = zip(self.alpha.split(_CHANNELS), self.beta.split(_CHANNELS), strict=True)
        for x, y, (alpha, beta) in zip(first, second, weights, strict=True):
            x_mean, y_mean = x.mean((2, 3), keepdim=True), y.mean((2, 3), keepdim=True)
            x_apart, y_apart = x - x_mean, y - y_mean
            variances = (each.square().mean((2, 3)) for each in (x_apart, y_apart))
            texture = (2 * x_mean * y_mean + _STABLE) / (x_mean.square() + y_mean.square() + _STABLE)
            structure = (2 * (x_apart * y_apart).mean((2, 3)) + _STABLE) / (sum(variances) + _STABLE)
            similarity = similarity + (alpha * texture.flatten()).sum() + (beta * structure.flatten()).sum()
        return 1 - similarity


class DistsDistance:
    """DISTS distance between frames. Implements the ``MetricNetwork`` protocol.

    The arguments are the same as for ``LpipsDistance``, with VGG16 as the backbone. The learned texture and structure
    weights are read from the DISTS-pytorch package if it is installed. Otherwise they are read from the cache or
    downloaded.

    Raises:
        DataError: If the weights cannot be downloaded.
        CheckpointError: If the weights are missing, corrupt or belong to a different network.

    Source: Ding et al., Image quality assessment: unifying structure and texture similarity (2020).
    """

    def __init__(
        self, *, weights: str | Path | None = None, random_weights: bool = False, device: str | torch.device = 'cpu'
    ) -> None:
        with seeded_on_cpu(0):
            self.model = DistsNetwork()
            _fill_randomly(self.model)
        self.is_random, self.device = random_weights, torch.device(device)
        self.origin, self.is_published = 'random, seed 0: not DISTS', False
        if not random_weights:
            found = read_file_or_published(weights, _BACKBONE_URL, label='DISTS', argument='--dists-weights')
            load_weights(self.model, found, 'DISTS')
            self.model.weigh(*_read_learned())
            self.origin, self.is_published = found.origin, found.is_published
        self.model.to(self.device).requires_grad_(False).eval()

    @torch.no_grad()
    def maps(self, image: np.ndarray, *, size: DistsSize = 'frame') -> Maps:
        """Return the feature maps that DISTS compares for an image (h, w, 3), BGR, uint8.

        Raises:
            InvalidValueError: If the image is too small.
        """
        check_size(image, _MIN_SIDE, 'DISTS')
        rgb = torch.from_numpy(np.ascontiguousarray(in_color(image)[..., ::-1])).permute(2, 0, 1)  # (3, h, w)
        if size == 'shorter-256' and min(image.shape[:2]) > _SHORTER_SIDE:
            rgb = resize(rgb, [_SHORTER_SIDE], antialias=True)
        return self.model(rgb[None].to(self.device).float() / 255)

    @torch.no_grad()
    def distance(self, maps: Maps, maps2: Maps) -> float:
        """Compute the DISTS distance between two images from their precomputed feature maps.

        The distance is 0 for identical images. Lower is better.
        """
        return float(self.model.distance(maps, maps2))


def _fill_randomly(model: DistsNetwork) -> None:
    """Initialize the network with random weights that preserve the scale of the activations."""
    for parameter in model.parameters():
        if parameter.ndim == 1:
            nn.init.zeros_(parameter)
        else:
            nn.init.kaiming_normal_(parameter, nonlinearity='relu')
    model.weigh(*torch.rand(2, sum(_CHANNELS)))


def _read_learned() -> tuple[Tensor, Tensor]:
    """Return the published texture weights (alpha) and structure weights (beta)."""
    path = _file_of_package()
    if path is not None:
        content, _ = read_hashed_checkpoint(path, expected=published_digest(_LEARNED_URL))
        return content['alpha'], content['beta']
    try:
        weights = read_published(_LEARNED_URL)
    except DataError as error:
        raise DataError(
            f'DISTS: {error} Alternatively, run pip install {_PACKAGE}, which includes the weights.'
        ) from error
    return weights['alpha'], weights['beta']


def _file_of_package() -> Path | None:
    """Return the path of the weights in the DISTS-pytorch package, or None if the package is not installed."""
    try:
        path = Path(str(importlib.metadata.distribution(_PACKAGE).locate_file(_FILE_IN_PACKAGE)))
    except importlib.metadata.PackageNotFoundError:
        return None
    return path if path.is_file() else None


def _missing() -> str | None:
    """Return a message listing the weights that still have to be downloaded, or None if all are available."""
    learned = None if _file_of_package() else missing_published(_LEARNED_URL, 'DISTS')
    return ' '.join(filter(None, (missing_published(_BACKBONE_URL, 'DISTS'), learned))) or None


DISTS_WEIGHTS = WeightsSpec(name='dists', label='DISTS', build=DistsDistance, missing=_missing)


def dists(
    img: np.ndarray,
    img2: np.ndarray,
    *,
    size: DistsSize = 'frame',
    weights: str | None = None,
    random_weights: bool = False,
    crop: Crop | None = None,
    crop_border: Annotated[int, NOT_NEGATIVE] | None = None,
) -> float:
    """Compute the Deep Image Structure and Texture Similarity (DISTS) distance between two images.

    Args:
        img: Restored image (h, w, 3), BGR, uint8.
        img2: Ground-truth image of the same size.
        size: Input size: 'frame' uses the full resolution, and 'shorter-256' downscales the shorter side to 256 pixels.
        weights: Path to VGG16 weights in torchvision format, or None to use the published weights.
        random_weights: Whether to use random weights, for testing without a download.
        crop: Region to evaluate: the whole frame ('none'), the frame without its border ('border'), or TecoGAN's
            center crop ('tecogan'); None is 'border' if crop_border is given, and otherwise 'none'.
        crop_border: Number of pixels to crop from each edge; None is 8 if crop is 'border'.

    Returns:
        The distance, which is 0 for identical images. Lower is better.

    Raises:
        InvalidValueError: If the images differ in size, are not uint8 arrays (h, w, 3), or are smaller than 32x32.
        DataError: If the weights cannot be downloaded.
        CheckpointError: If the weights are corrupt or belong to a different network.

    Source: Ding et al., Image quality assessment: unifying structure and texture similarity (2020).
    """
    check_images(img, img2)
    distance: DistsDistance = DISTS_WEIGHTS.load(weights=weights, random_weights=random_weights)
    inside = crop_slices(img.shape, crop, crop_border)
    return distance.distance(distance.maps(img[inside], size=size), distance.maps(img2[inside], size=size))


calculate_dists = for_basicsr(dists, 'calculate_dists')


def _measure(restored: Frame, truth: Frame, context: MetricContext) -> float:
    distance: DistsDistance = context.network
    size, crop, border = (context.settings[name] for name in ('size', 'crop', 'crop_border'))

    def maps_of(frame: Frame) -> Maps:
        return distance.maps(frame.image[crop_slices(frame.image.shape, crop, border)], size=size)

    # Shared by all methods, but freed after this frame because the maps take hundreds of bytes per pixel.
    gt_maps = truth.once((_measure, id(distance), size, crop, border), lambda: maps_of(truth), of_pair=True)
    return distance.distance(maps_of(restored), gt_maps)


register(
    MetricSpec(
        name='dists',
        label='DISTS',
        summary='structure and texture distance between VGG16 features (Ding et al., 2020)',
        direction='lower',
        decimals=4,
        aspect='perception',
        settings={'size': 'dists_size', 'crop': 'other_crop', 'crop_border': 'crop_border'},
        packages=('numpy', 'torch', 'torchvision'),
        weights=DISTS_WEIGHTS,
        may_use_device=True,
        measure=_measure,
        function=calculate_dists,
    )
)
