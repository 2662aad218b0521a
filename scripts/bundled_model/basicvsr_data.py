"""Downloads the clips for fine-tuning the official BasicVSR's reconstruction layers, and caches their features.

The features are propagated through whole clips of 6 to 100 frames, including static ones.
"""

import sys
from pathlib import Path

import yaml
from make_panned_clips import make_clips

from dlvr_plugin.weights.model_zoo import BASICVSR, fetch_model

sys.path.append(str(Path(__file__).parents[1] / 'benchmarks' / 'quality'))
from cache_basicvsr import cache_clips
from clean_photos import MANIFEST
from downloads import SHIPPABLE, fetch_listed

DATA = Path('datasets/basicvsr_zoo')


def prepare_training(host: str) -> None:
    """Film the photographs, and cache the features of these clips and of the real ones."""
    official, sources = fetch_model(BASICVSR), yaml.safe_load(MANIFEST.read_bytes())['sources']
    photos = {name: each for name, each in sources.items() if f'{name}_'.startswith(SHIPPABLE)}
    fetch_listed(photos, DATA, host, [DATA / 'train'])
    real = yaml.safe_load(Path(__file__).with_name('basicvsr_clips.yml').read_bytes())['sources']
    fetch_listed(real, DATA, host, [DATA / 'real'])
    if not (DATA / 'filmed').exists():
        # The features gain detail with the length of a clip. Static clips gain none, so they must also occur.
        make_clips(DATA / 'train', DATA / 'filmed', (6, 10, 16, 30), (224, 256), speeds=(1, 0.3, 2, 4, 0, 0.6, 3))
    for part in ('filmed', 'real'):
        cache_clips(official, DATA / part, DATA / 'cache')
