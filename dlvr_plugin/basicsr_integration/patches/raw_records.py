"""Wraps ``LmdbBackend``, ``imfrombytes`` and the REDS datasets' crop, so that they read raw (uncompressed) records.

Only the cropped region of a raw frame is copied, and the samples are identical to samples read from PNG records.
``LmdbBackend`` also shares each LMDB environment with the plugin's readers.
"""

import functools
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import cv2
import lmdb
import numpy as np

from dlvr_plugin.basicsr_integration.patch import replace_everywhere
from dlvr_plugin.core.basicsr_api import from_basicsr, hash_source, is_missing
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.stock_functions import stock_hash
from dlvr_plugin.core.wrappers import Function, wrap
from dlvr_plugin.data.clips.lmdb_records import RawRecord, RecordMap, is_raw, open_environment, prefetch

reds_dataset, img_util = from_basicsr('data.reds_dataset'), from_basicsr('utils.img_util')
LmdbBackend = from_basicsr('utils.file_client', 'LmdbBackend')
_STOCK_CROP = stock_hash('paired_random_crop')


@functools.cache
def install() -> None:
    """Patch the parts that the installed BasicSR has. Repeated calls have no effect."""
    if not is_missing(LmdbBackend) and hasattr(img_util, 'imfrombytes'):
        _map_lmdb_records()
        _decode_raw_records()
    has_stock_crop = hash_source(getattr(reds_dataset, 'paired_random_crop', None)) == _STOCK_CROP
    has_stock_decoder = hash_source(getattr(reds_dataset, 'imfrombytes', None)) == stock_hash('imfrombytes')
    if has_stock_crop and has_stock_decoder:
        _convert_after_cropping()


@contextmanager
def _sharing_environments() -> Iterator[None]:
    """Make ``lmdb.open`` return the environment that the other readers of this process use."""
    original = lmdb.open

    def open_shared(path: Any, *args: Any, **options: Any) -> Any:
        is_reader = not args and options.get('readonly') and options.get('subdir', True)
        return open_environment(path, **options) if is_reader else original(path, *args, **options)

    lmdb.open = open_shared  # type: ignore[assignment, misc]
    try:
        yield
    finally:
        lmdb.open = original  # type: ignore[misc]


def _map_lmdb_records() -> None:
    # A fork's version may translate keys or records.
    is_stock = hash_source(LmdbBackend.get) == stock_hash('LmdbBackend.get')

    def init(original: Function, self: Any, /, *args: Any, **kwargs: Any) -> None:
        with _sharing_environments():
            original(self, *args, **kwargs)
        self.record_maps = {name: RecordMap(Path(env.path()) / 'data.mdb') for name, env in self._client.items()}

    def get(original: Function, self: Any, filepath: Any, client_key: str, /, *args: Any, **kwargs: Any) -> Any:
        content = self.record_maps[client_key].get(str(filepath).encode()) if is_stock else None
        if content is None:
            content = original(self, filepath, client_key, *args, **kwargs)
        if content is None:  # BasicSR's script includes this folder of the REDS download in the keys
            content = original(self, f'X4/{filepath}', client_key, *args, **kwargs)
        if isinstance(content, (bytes, memoryview)) and is_raw(content):
            folder = dict(zip(self._client, self.db_paths, strict=True))[client_key]
            return RawRecord(content, f'key {filepath} of {folder}')
        if isinstance(content, memoryview):  # a view into the memory-mapped LMDB that is about to be read in full
            prefetch([np.frombuffer(content, np.uint8)])
            return bytes(content)
        return content

    LmdbBackend.__init__, LmdbBackend.get = wrap(LmdbBackend.__init__, init), wrap(LmdbBackend.get, get)


def _decode_raw_records() -> None:
    replace_everywhere(img_util.imfrombytes, wrap(img_util.imfrombytes, _decode))


def _decode(original: Function, content: Any, /, *args: Any, **kwargs: Any) -> Any:
    if not isinstance(content, RawRecord):
        return original(content, *args, **kwargs)
    if hash_source(original) != stock_hash('imfrombytes'):  # a fork's version may convert the image in its own way
        return original(cv2.imencode('.bmp', content.decode())[1].tobytes(), *args, **kwargs)
    return _decode_raw(content, *args, **kwargs)


def _decode_raw(content: RawRecord, flag: str = 'color', float32: bool = False) -> np.ndarray:
    if flag == 'grayscale':
        raise DataError(f'{content.source} is a raw color image. Reading it as {flag} is not supported.')
    image = content.decode()
    return _to_float(image) if float32 else image


def _convert_after_cropping() -> None:
    """Patch the REDS datasets to convert raw frames to float after cropping instead of before."""
    original_crop = reds_dataset.paired_random_crop

    @functools.wraps(img_util.imfrombytes)
    def imfrombytes(content: Any, flag: str = 'color', float32: bool = False) -> np.ndarray:
        # Look the function up on every call, because it may have been patched in the meantime.
        return img_util.imfrombytes(content, flag, float32 and not isinstance(content, RawRecord))

    @functools.wraps(original_crop)
    def paired_random_crop(*args: Any, **kwargs: Any) -> tuple[Any, Any]:
        crops = original_crop(*args, **kwargs)
        prefetch([crop for images in crops for crop in _as_list(images) if crop.dtype == np.uint8])
        gt, lq = ([_to_float(image) for image in _as_list(images)] for images in crops)
        return gt if isinstance(crops[0], list) else gt[0], lq if isinstance(crops[1], list) else lq[0]

    reds_dataset.imfrombytes, reds_dataset.paired_random_crop = imfrombytes, paired_random_crop


def _as_list(images: Any) -> list[np.ndarray]:
    return images if isinstance(images, list) else [images]


def _to_float(image: np.ndarray) -> np.ndarray:
    return image.astype(np.float32) / 255.0 if image.dtype == np.uint8 else image
