"""A training script like Real-ESRGAN's, which registers its classes and calls BasicSR's pipeline."""

from pathlib import Path

import stateful_network  # noqa: F401
from basicsr.train import train_pipeline

train_pipeline(str(Path.cwd()))
