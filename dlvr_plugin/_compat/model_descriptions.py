"""The scale and purpose of each restoration model, as earlier releases listed them. Use ``model_zoo.MODELS``."""

from dlvr_plugin.tools.engine.bundled_models import bundled_models
from dlvr_plugin.weights.model_zoo import MODELS

DESCRIPTIONS = {name: (model.scale, model.purpose) for name, model in MODELS.items() if name in bundled_models()}
