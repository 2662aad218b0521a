"""Patches that let BasicSR's datasets read raw (uncompressed) LMDB records and manually edited meta info files.

With raw records, only the cropped region of a frame is copied, and the samples are identical to samples read from PNG
records. These patches add features rather than fix bugs, and are applied by ``import dlvr_plugin``.
"""

import functools
import io
import os
import re
import sys
from pathlib import Path
from typing import Any

import numpy as np

from dlvr_plugin.clips.clip_store import format_meta_line, read_meta_info
from dlvr_plugin.clips.lmdb_records import RawRecord, RecordMap, is_raw, prefetch
from dlvr_plugin.core.basicsr_api import from_basicsr, is_missing
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.regular_files import read_list
from dlvr_plugin.core.replacing import replace_everywhere

reds_dataset, img_util = from_basicsr('data.reds_dataset'), from_basicsr('utils.img_util')
LmdbBackend = from_basicsr('utils.file_client', 'LmdbBackend')

# Only these modules are patched, because modules added by a fork may read other kinds of text files.
_META_FILE_READERS = (
    'data_util',
    *(
        f'{name}_dataset'
        for name in ('realesrgan', 'realesrgan_paired', 'reds', 'single_image', 'video_test', 'vimeo90k')
    ),
)
_installed = False


def install() -> None:
    """Patch BasicSR's datasets to read uncompressed LMDB records and manually edited meta info files.

    Calling this function again has no effect.
    """
    global _installed
    if not _installed:
        _installed = True
        if not is_missing(LmdbBackend) and hasattr(img_util, 'imfrombytes'):
            _map_lmdb_records()
            _decode_raw_records()
        if hasattr(reds_dataset, 'paired_random_crop'):
            _convert_after_cropping()
        _read_edited_lists()


def _map_lmdb_records() -> None:
    original_init, original_get = LmdbBackend.__init__, LmdbBackend.get

    @functools.wraps(original_init)
    def init(self: Any, *args: Any, **kwargs: Any) -> None:
        original_init(self, *args, **kwargs)
        self.record_maps = {name: RecordMap(Path(env.path()) / 'data.mdb') for name, env in self._client.items()}

    @functools.wraps(original_get)
    def get(self: Any, filepath: Any, client_key: str) -> Any:
        content = self.record_maps[client_key].get(str(filepath).encode())
        if content is None:
            content = original_get(self, filepath, client_key)
        if content is None:  # BasicSR's script includes this folder of the REDS download in the keys
            content = original_get(self, f'X4/{filepath}', client_key)
        if content is not None and is_raw(content):
            folder = dict(zip(self._client, self.db_paths, strict=True))[client_key]
            return RawRecord(content, f'key {filepath} of {folder}')
        if isinstance(content, memoryview):  # a view into the memory-mapped LMDB that is about to be read in full
            prefetch([np.frombuffer(content, np.uint8)])
            return bytes(content)
        return content

    LmdbBackend.__init__, LmdbBackend.get = init, get


def _decode_raw_records() -> None:
    original_imfrombytes = img_util.imfrombytes

    @functools.wraps(original_imfrombytes)
    def imfrombytes(content: Any, flag: str = 'color', float32: bool = False) -> np.ndarray:
        if not isinstance(content, RawRecord):
            return original_imfrombytes(content, flag, float32)
        if flag == 'grayscale':
            raise DataError(f'{content.source} is a raw color image. Reading it as {flag} is not supported.')
        image = content.decode()
        return _to_float(image) if float32 else image

    replace_everywhere(original_imfrombytes, imfrombytes)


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


def _read_edited_lists() -> None:
    """Patch BasicSR's datasets to read meta info files with ``read_list``.

    Overriding ``open`` in the dataset modules is safe, because they do not open any other text files.
    """

    def open_list(path: Any, mode: str = 'r', **kwargs: Any) -> Any:
        if mode != 'r':
            return open(path, mode, **kwargs)
        return io.StringIO(''.join(f'{line}\n' for line in read_list(path).values()))

    def open_clip_list(path: Any, mode: str = 'r', **kwargs: Any) -> Any:
        if os.path.isfile(path) and all(re.fullmatch(r'\S+ \d+ \S+', line) for line in read_list(path).values()):
            return open_list(path, mode, **kwargs)  # BasicSR ignores the third column, so it need not be a shape
        return io.StringIO(''.join(format_meta_line(clip, *info) for clip, info in read_meta_info(path).items()))

    for name in _META_FILE_READERS:
        if (module := sys.modules.get(f'basicsr.data.{name}')) is not None:
            vars(module)['open'] = open_clip_list if name == 'reds_dataset' else open_list


def _as_list(images: Any) -> list[np.ndarray]:
    return images if isinstance(images, list) else [images]


def _to_float(image: np.ndarray) -> np.ndarray:
    return image.astype(np.float32) / 255.0 if image.dtype == np.uint8 else image
