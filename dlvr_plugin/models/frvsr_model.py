"""BasicSR's recurrent model, extended with the losses from FRVSR and TecoGAN.

Shapes: B is the batch size, T the number of frames and C the number of channels. Low-quality frames are h x w, and
restored frames are H x W.
"""

import inspect
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Annotated, Any, ClassVar

import torch
from basicsr.losses import build_loss
from torch import Tensor, nn

from dlvr_plugin.core.basicsr_api import from_basicsr
from dlvr_plugin.core.declarations import Built
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.registries import MODEL_REGISTRY, register_in
from dlvr_plugin.ops.flow import warp

VideoRecurrentModel = from_basicsr('models.video_recurrent_model', 'VideoRecurrentModel')


@dataclass(frozen=True, kw_only=True)
class FRVSROptions:
    """The ``train`` options that ``FRVSRModel`` adds to BasicSR's recurrent model.

    Attributes:
        warp_opt: Pixel loss between each low-quality frame and the previous frame warped by the estimated flow.
        pingpong_opt: Pixel loss between the forward and backward outputs for each frame of a ping-pong clip (played
            forward, then in reverse); requires ``palindrome: true`` in the dataset options.
    """

    warp_opt: Annotated[Mapping[str, Any], Built('loss')] | None = None
    pingpong_opt: Annotated[Mapping[str, Any], Built('loss')] | None = None


@register_in(MODEL_REGISTRY)
class FRVSRModel(VideoRecurrentModel):  # type: ignore[misc, valid-type]
    """Train a flow-based recurrent generator, such as FRNet, with a warping loss and a ping-pong loss.

    Both losses are added to the pixel loss, and logged separately as ``l_warp`` and ``l_pingpong``. The training step
    is inherited from BasicSR's ``VideoRecurrentModel``.

    Raises:
        InvalidValueError: If either loss is set without ``pixel_opt``, ``warp_opt`` is set but the generator does not
            return its flow, or ``pingpong_opt`` is set but a training clip is not a palindrome.

    Source: Sajjadi, Vemulapalli, Brown, Frame-Recurrent Video Super-Resolution; Chu et al., Learning Temporal Coherence
        via Self-Supervision for GAN-based Video Generation.
    """

    TrainOptions: ClassVar = FRVSROptions

    lr_flow: Tensor | None  # flow of the current step, (B, T - 1, 2, h, w)
    cri_pix: nn.Module | None

    def init_training_settings(self) -> None:
        """Build BasicSR's losses, then add the warping and ping-pong losses to the pixel loss."""
        super().init_training_settings()
        train = self.opt['train']
        self.own_losses: dict[str, Tensor] = {}
        self.cri_warp, self.cri_pingpong = (
            build_loss(train[name]).to(self.device) if train.get(name) else None
            for name in ('warp_opt', 'pingpong_opt')
        )
        if self.cri_warp and 'with_flow' not in inspect.signature(self.get_bare_model(self.net_g).forward).parameters:
            raise InvalidValueError(
                f'train.warp_opt requires a generator that returns its flow, such as FRNet, but '
                f'{self.opt["network_g"]["type"]} has no with_flow argument. Remove train.warp_opt.'
            )
        if self.cri_pix is not None:
            self.cri_pix = _WithOwnLosses(self.cri_pix, self._own_losses)

    def optimize_parameters(self, current_iter: int) -> None:
        """Run BasicSR's training step, capturing the generator's flow if the warping loss needs it."""
        if self.cri_pix is None and (self.cri_warp or self.cri_pingpong):
            raise InvalidValueError('train.warp_opt and train.pingpong_opt require a pixel loss. Set train.pixel_opt.')
        with self._capturing_flow():
            super().optimize_parameters(current_iter)

    @contextmanager
    def _capturing_flow(self) -> Iterator[None]:
        """Context manager that captures the generator's optical flow for the warping loss.

        Forward hooks save the flow to ``self.lr_flow`` and remove it from the output, so BasicSR only receives the
        restored frames.
        """
        self.lr_flow = None
        if self.cri_warp is None:
            yield
            return

        def ask(_: nn.Module, args: tuple[Any, ...], kwargs: dict[str, Any]) -> tuple[tuple[Any, ...], dict[str, Any]]:
            return args, {**kwargs, 'with_flow': True}

        def keep(_: nn.Module, args: tuple[Any, ...], output: Any) -> Tensor:
            self.lr_flow = output.lr_flow
            return output.frames

        net_g = self.get_bare_model(self.net_g)
        with net_g.register_forward_pre_hook(ask, with_kwargs=True), net_g.register_forward_hook(keep):
            yield

    def _own_losses(self, output: Tensor) -> dict[str, Tensor]:
        """Compute the warping and ping-pong losses, store them for logging, and return them keyed by name."""
        losses = {}
        if self.cri_warp is not None and self.lr_flow is not None and self.lr_flow.shape[1]:
            previous, current = self.lq[:, :-1].flatten(0, 1), self.lq[:, 1:].flatten(0, 1)
            losses['l_warp'] = self.cri_warp(warp(previous, self.lr_flow.flatten(0, 1)), current)
        if self.cri_pingpong is not None:
            self._check_palindrome()
            half = output.shape[1] // 2
            losses['l_pingpong'] = self.cri_pingpong(output[:, half + 1 :].flip(1), output[:, :half])
        self.own_losses = {name: loss.detach() for name, loss in losses.items()}
        return losses

    def _check_palindrome(self) -> None:
        if self.lq.shape[1] % 2 == 0 or not torch.equal(self.lq[:, 0], self.lq[:, -1]):
            raise InvalidValueError(
                'train.pingpong_opt requires clips that play forward and then backward. Use a ClipDataset and set '
                'datasets.train.palindrome: true.'
            )

    def reduce_loss_dict(self, loss_dict: dict[str, Any]) -> dict[str, Any]:
        """Prepare the losses for logging, with the warping and ping-pong losses separated from the pixel loss."""
        for name in ('l_pix', 'l_g_pix') if self.own_losses else ():
            if name in loss_dict:
                loss_dict[name] = loss_dict[name] - sum(self.own_losses.values())
        loss_dict.update(self.own_losses)
        self.own_losses = {}
        return super().reduce_loss_dict(loss_dict)


class _WithOwnLosses(nn.Module):
    """Wraps a pixel loss and adds the warping and ping-pong losses to its result."""

    def __init__(self, pixel_loss: nn.Module, own_losses: Any) -> None:
        super().__init__()
        self.pixel_loss, self.own_losses = pixel_loss, own_losses

    def forward(self, output: Tensor, gt: Tensor) -> Tensor:
        """Return the sum of all losses for restored frames (B, T, C, H, W) and their ground truth."""
        return self.pixel_loss(output, gt) + sum(self.own_losses(output).values())
