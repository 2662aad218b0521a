"""Downloads and verifies the images that a manifest lists."""

from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Any

import yaml
from clean_photos import MANIFEST, build, photos_of

SETS = Path('datasets/benchmark')
SHIPPABLE = ('aerial_', 'budgie_', 'clic_', 'gb82_')  # the sources whose licenses allow shipping trained weights


def fetch_listed(sources: Mapping[str, Any], target: Path, host: str, needed: Collection[Path]) -> None:
    """Prepare some subfolders of a manifest's target, unless they already contain exactly the listed images."""
    for source in sources.values():
        source['files'] = {part: f for part, f in source['files'].items() if target / Path(part).parts[0] in needed}
    outputs = {target / photo.output for photo in photos_of(sources)}
    if outputs != {file for folder in {each.parent for each in outputs} for file in folder.glob('[!.]*')}:
        build(sources, target, host)


def fetch_set(name: str, host: str) -> Path:
    """Download a validation or test set of sources.yml, unless it is complete, and return its folder."""
    fetch_listed(yaml.safe_load(MANIFEST.with_name('sources.yml').read_bytes())['sources'], SETS, host, [SETS / name])
    return SETS / name
