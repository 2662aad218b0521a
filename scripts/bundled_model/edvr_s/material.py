"""Downloads the training and validation images."""

import sys
from pathlib import Path

import yaml

sys.path.append(str(Path(__file__).parents[2] / 'benchmarks' / 'quality'))
from clean_photos import HOST, MANIFEST
from downloads import SHIPPABLE, fetch_listed

DATA = Path('datasets/edvr_s')
_FOLDERS = ('train', 'coco', 'real', 'blurred', 'val', 'val_blurred', 'val_240fps')


def fetch_material(host: str | None = None) -> None:
    """Prepare the folders in ``DATA``, unless they are complete."""
    here = Path(__file__).parent
    manifests = MANIFEST, here.parent / 'basicvsr_clips.yml', here / 'sources.yml'
    photos, clips, others = (yaml.safe_load(each.read_bytes())['sources'] for each in manifests)
    photos = {name: each for name, each in photos.items() if f'{name}_'.startswith(SHIPPABLE)}
    fetch_listed(photos, DATA, host or HOST, [DATA / 'train'])
    fetch_listed(clips | others, DATA, host or HOST, [DATA / name for name in _FOLDERS])
