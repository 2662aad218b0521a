"""The trained loss network T that is bundled with the package."""

from pathlib import Path

BUNDLED_T = Path(__file__).with_name('bundled_t.safetensors')
CLASSIFIER_CHANNELS = 64
