"""Downloads and verifies the images and the published weights of a task."""

import subprocess
import sys
import tempfile
from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Any

import yaml
from clean_photos import MANIFEST, build, download, photos_of
from generators import merge
from tasks import PHOTOS, SOURCES, TASKS, Task

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.files import make_folder, write_atomic
from dlvr_plugin.tools.engine.bundled_models import find_model
from dlvr_plugin.weights.model_zoo import BASICVSR, install_model

OTHER_SOURCES = MANIFEST.with_name('sources.yml')
SHIPPABLE = ('aerial_', 'budgie_', 'clic_', 'gb82_')  # the sources whose licenses allow shipping trained weights


def fetch_images(task: Task, host: str) -> None:
    """Prepare the folders that a task reads."""
    needed = {each.source for each in task.sets.values()} | {each.inputs for each in task.sets.values()}
    needed.add(task.cached.source if task.cached else PHOTOS / 'train')
    for manifest, target in ((MANIFEST, PHOTOS), (OTHER_SOURCES, SOURCES)):
        fetch_listed(yaml.safe_load(manifest.read_bytes())['sources'], target, host, needed)


def fetch_listed(sources: Mapping[str, Any], target: Path, host: str, needed: Collection[Path | None]) -> None:
    """Prepare some subfolders of a manifest's target, unless they already contain exactly the listed images."""
    for source in sources.values():
        source['files'] = {part: f for part, f in source['files'].items() if target / Path(part).parts[0] in needed}
    outputs = {target / photo.output for photo in photos_of(sources)}
    if outputs != {file for folder in {each.parent for each in outputs} for file in folder.glob('[!.]*')}:
        build(sources, target, host)


def fetch_weights(path: Path, host: str) -> None:
    """Download published weights to their path in ``TASKS``, unless it exists."""
    if path.exists():
        return
    make_folder(path.parent)
    if path == TASKS['video'].weights:
        install_model(BASICVSR)
    elif path == TASKS['compressed'].gan:
        write_atomic(path, Path(find_model('realesr-general-wdn')).read_bytes())
    elif path == TASKS['deblurring'].weights:
        with tempfile.TemporaryDirectory() as folder:
            for file in photos_of(yaml.safe_load(OTHER_SOURCES.read_bytes())['weights']):
                Path(folder, Path(file.remote).name).write_bytes(download(file, host, SOURCES / 'downloads'))
            merge(Path(folder), Path(folder, path.name))
            write_atomic(path, Path(folder, path.name).read_bytes())
    elif subprocess.call([sys.executable, 'scripts/fetch_published.py', name := path.stem.removesuffix('_x4')]):
        raise DataError(f'{path} is missing. Run python scripts/fetch_published.py {name} --file FILE.')
