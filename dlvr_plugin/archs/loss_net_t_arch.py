"""The loss network T, which option files name as ``network_t: {type: LossNetT}``.

``method/paper/loss_network.py`` implements ``LossNetT``, and ``method/recipes/texture_network.py`` implements its
variant ``TextureNetT``. They are there because the method must work without BasicSR, so
``basicsr_integration/registration.py`` adds both to ``ARCH_REGISTRY``.
"""

from dlvr_plugin.method.paper.loss_network import LossNetT
from dlvr_plugin.method.recipes.texture_network import TextureNetT

__all__ = ['LossNetT', 'TextureNetT']
