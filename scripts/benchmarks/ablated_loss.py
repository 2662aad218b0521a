"""The texture recipe without one of its ingredients, for use in the ``imports`` of an option file."""

from dataclasses import replace
from typing import Any, Literal

from basicsr.utils.registry import LOSS_REGISTRY
from torch import Tensor

from dlvr_plugin import LearnedPerceptualLoss
from dlvr_plugin.archs import LossNetT, TextureNetT
from dlvr_plugin.method.frames.local_filters import fine_detail, local_mean
from dlvr_plugin.method.recipes.builtin import TEXTURE

Ingredient = Literal['local_means', 'high_pass', 'full_resolution', 'gray', 'flips', 'contrast', 'decay']


class _Pointwise(TextureNetT):
    matched_features = LossNetT.matched_features


class _Unfiltered(TextureNetT):
    def _input(self, frames: Tensor, mask: Tensor | None) -> Tensor:
        return frames.mean(2, keepdim=True)


class _HalfResolution(TextureNetT):
    def __init__(self, *, num_in_ch: int) -> None:
        super().__init__(num_in_ch=num_in_ch)
        self.extractor[0].conv.stride = self.extractor[1].conv.stride

    def matched_features(self, features: tuple[Tensor, ...], mask: Tensor | None = None) -> tuple[Tensor, ...]:
        return tuple(local_mean(each, 4 >> index) for index, each in enumerate(features))  # still 16x16 pixels


class _Color(TextureNetT):
    def __init__(self, *, num_in_ch: int) -> None:
        super().__init__(num_in_ch=2 * num_in_ch)  # only three channels are converted to gray
        self.num_in_ch = num_in_ch

    def _input(self, frames: Tensor, mask: Tensor | None) -> Tensor:
        return fine_detail(frames.repeat(1, 1, 2, 1, 1), mask)


_CHANGES: dict[str, dict[str, Any]] = {
    'local_means': {'network': _Pointwise},
    'high_pass': {'network': _Unfiltered},
    'full_resolution': {'network': _HalfResolution},
    'gray': {'network': _Color},
    'flips': {'flips': False},
    'contrast': {'batch_scale': None},
    'decay': {'terms': {**TEXTURE.terms, 'fidelity': replace(TEXTURE.terms['fidelity'], schedule=lambda steps: 5.0)}},
}


@LOSS_REGISTRY.register()
class AblatedLoss(LearnedPerceptualLoss):
    """The texture recipe for RGB images without masks, without the ingredient named by ``without``."""

    def __init__(self, *, without: Ingredient) -> None:
        super().__init__(recipe=replace(TEXTURE, name=f'texture without {without}', **_CHANGES[without]))
