"""Custom host models that call their perceptual loss in unusual ways, and networks for testing them."""

from contextlib import contextmanager

import pytest
from basicsr.models.sr_model import SRModel
from basicsr.models.srgan_model import SRGANModel
from basicsr.models.video_base_model import VideoBaseModel
from basicsr.models.video_recurrent_gan_model import VideoRecurrentGANModel
from basicsr.models.video_recurrent_model import VideoRecurrentModel
from basicsr.utils.registry import ARCH_REGISTRY, MODEL_REGISTRY
from torch import nn

from tests.models.conftest import TinyImageNet, TinyRecurrentNet, TinyWindowNet, model_options

NETWORK_OF = {SRModel: 'TinyImageNet', VideoBaseModel: 'TinyWindowNet', VideoRecurrentModel: 'TinyRecurrentNet'}


@contextmanager
def registered():
    """Temporarily register all models and networks in this file."""
    maps = [dict(registry._obj_map) for registry in (ARCH_REGISTRY, MODEL_REGISTRY)]
    for model in MODELS:
        MODEL_REGISTRY.register(model)
    for arch in ARCHS:
        ARCH_REGISTRY.register(arch)
    try:
        yield
    finally:
        for registry, before in zip((ARCH_REGISTRY, MODEL_REGISTRY), maps, strict=True):
            registry._obj_map.clear()
            registry._obj_map.update(before)


@pytest.fixture(autouse=True)
def own_hosts():
    """Register the custom host models for every test in a module that imports this fixture."""
    with registered():
        yield


def options_over(host_model, *, network_g=None, train=None, **discriminative_opt):
    """Return model options with a host model from this file or from BasicSR."""
    opt = model_options('SRModel', **discriminative_opt)
    model = MODEL_REGISTRY.get(host_model)
    opt['host_model'] = host_model
    arch = next(arch for base, arch in reversed(NETWORK_OF.items()) if issubclass(model, base))
    opt['network_g'] = {'type': network_g or arch}
    opt['train'].update(train or {})
    if issubclass(model, (SRGANModel, VideoRecurrentGANModel)):
        opt['network_d'] = {'type': 'TinyDiscriminator'}
        opt['train'].setdefault('optim_d', {'type': 'Adam', 'lr': 1e-3})
        opt['train'].setdefault(
            'gan_opt',
            {
                'type': 'GANLoss',
                'gan_type': 'vanilla',
                'real_label_val': 1.0,
                'fake_label_val': 0.0,
                'loss_weight': 1e-2,
            },
        )
    return opt


class SkippingEverySecond(SRModel):
    """Skips even iterations entirely, including logging."""

    def optimize_parameters(self, current_iter):
        if current_iter % 2:
            super().optimize_parameters(current_iter)


class NeverCalling(SRModel):
    def optimize_parameters(self, current_iter):
        criterion, self.cri_perceptual = self.cri_perceptual, None
        super().optimize_parameters(current_iter)
        self.cri_perceptual = criterion


class BeginningLater(NeverCalling):
    first_perceptual_iter = 6

    def optimize_parameters(self, current_iter):
        if current_iter < self.first_perceptual_iter:
            super().optimize_parameters(current_iter)
        else:
            SRModel.optimize_parameters(self, current_iter)


class CallingTwice(SRModel):
    """Calls its perceptual loss twice: on the restored frames and on a darkened copy."""

    def optimize_parameters(self, current_iter):
        criterion = self.cri_perceptual

        def twice(output, gt):
            return criterion(output, gt)[0] + criterion(0.5 * output, gt)[0], None

        self.cri_perceptual = twice
        super().optimize_parameters(current_iter)
        self.cri_perceptual = criterion


class SkippingBatches(SRModel):
    """Calls its perceptual loss only for every second batch."""

    num_batches = 0

    def optimize_parameters(self, current_iter):
        self.num_batches += 1
        if self.num_batches % 2:
            super().optimize_parameters(current_iter)


class TakingTheSecond(SRModel):
    """A host model for a generator that returns two tensors with the shape of gt."""

    def pick_output(self, output):
        return output[1]

    def init_training_settings(self):
        super().init_training_settings()
        criterion = self.cri_pix
        self.cri_pix = lambda output, gt: criterion(output[1], gt)


class TakingTheFirst(SRModel):
    """A host model for a generator that returns the restored frames and its input."""

    def init_training_settings(self):
        super().init_training_settings()
        criterion = self.cri_pix
        self.cri_pix = lambda output, gt: criterion(output[0], gt)


MODELS = [
    SkippingEverySecond, NeverCalling, BeginningLater, CallingTwice, SkippingBatches, TakingTheSecond, TakingTheFirst,
]  # fmt: skip


class TinyDiscriminator(nn.Module):
    """A discriminator that maps (B, 3, H, W) to (B, 1, H, W)."""

    def __init__(self):
        super().__init__()
        self.conv = nn.Conv2d(3, 1, 3, padding=1)

    def forward(self, x):
        return self.conv(x)


class NetWithInput(TinyImageNet):
    """Returns the restored frames and the input."""

    def forward(self, x):
        return super().forward(x), x


class NetOfTwo(TinyImageNet):
    """Returns restored frames from two stages."""

    def forward(self, x):
        coarse = super().forward(x)
        return [0.5 * coarse, coarse]


class FlatRecurrentNet(TinyRecurrentNet):
    """Folds time into the batch dimension, mapping (B, T, 3, h, w) to (B*T, 3, 2h, 2w)."""

    def forward(self, x):
        return super().forward(x).flatten(0, 1)


class WrongSizeNet(TinyWindowNet):
    """Returns frames that are too small."""

    def forward(self, x):
        return super().forward(x)[..., ::2, ::2]


ARCHS = [TinyDiscriminator, NetWithInput, NetOfTwo, FlatRecurrentNet, WrongSizeNet]
