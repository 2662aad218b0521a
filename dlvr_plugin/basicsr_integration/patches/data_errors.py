"""Patches that make BasicSR's datasets fail with an error that names the offending file or LMDB key."""

import functools
import sys
from pathlib import Path
from typing import Any

import cv2
import lmdb
import numpy as np
import torch

from dlvr_plugin.basicsr_integration.patch import patches, replace_everywhere
from dlvr_plugin.basicsr_integration.patches.unicode_paths import UnicodeOpenCV
from dlvr_plugin.core.basicsr_api import from_basicsr, is_missing
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.regular_files import check_regular
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.core.wrappers import Function, wrap
from dlvr_plugin.data.clips.images import decode_image
from dlvr_plugin.data.clips.lmdb_records import find_cut
from dlvr_plugin.data.samples import crop_border

data_util = from_basicsr('data.data_util')
_CROPPING = [from_basicsr(f'data.{name}_dataset') for name in ('reds', 'vimeo90k', 'paired_image', 'realesrgan_paired')]
PrefetchGenerator = from_basicsr('data.prefetch_dataloader', 'PrefetchGenerator')
FileClient, LmdbBackend = (from_basicsr('utils.file_client', name) for name in ('FileClient', 'LmdbBackend'))
img_util = from_basicsr('utils.img_util')


class UnreadableFileError(DataError, OSError):
    """Raised for an unreadable file. Some BasicSR datasets catch OSError, log a warning and use another sample."""


class SourcedBytes(bytes):
    """Bytes that record the file or LMDB key they were read from."""

    source: str = ''


@patches(
    'a missing LMDB key or an empty file returns None or empty bytes instead of raising an error',
    (FileClient, 'get'),
)
def _name_source(original: Function, self: Any, filepath: Any, client_key: str = 'default') -> Any:
    source = str(filepath)
    if self.backend == 'lmdb':
        folder = dict(zip(self.client._client, self.client.db_paths, strict=True))[client_key]
        source = f'key {filepath} of {folder}'
    elif self.backend == 'disk':
        check_regular(source, error=UnreadableFileError)  # BasicSR opens the path directly
    try:
        content = original(self, filepath, client_key)
    except OSError as error:
        raise UnreadableFileError(f'{source} cannot be read: {error.strerror}.') from error
    except lmdb.Error as error:
        raise DataError(f'{source} cannot be read: {error}.') from error
    if not content:
        raise DataError(f'{source} is {"missing" if content is None else "empty"}.')
    if not isinstance(content, (bytes, memoryview)):  # a raw record already stores its source
        return content
    sourced = SourcedBytes(content)
    sourced.source = source
    return sourced


@patches(
    'after repeated read errors, these datasets fail with an unrelated error',
    (from_basicsr('data.realesrgan_dataset', 'RealESRGANDataset'), '__getitem__'),
    (from_basicsr('data.ffhq_dataset', 'FFHQDataset'), '__getitem__'),
)
def _explain_failed_retries(original: Function, self: Any, index: int) -> Any:
    path = self.paths[index]
    try:
        return original(self, index)
    except (UnboundLocalError, IndexError) as error:
        # The index of the replacement can be one too large.
        if isinstance(error, IndexError) and not isinstance(error.__context__, OSError):
            raise
        raise DataError(f'{path} cannot be read, and no replacement was found. Check dataroot_gt.') from error


@patches('reading a truncated LMDB crashes the process', (LmdbBackend, '__init__'))
def _reject_truncated(original: Function, self: Any, *args: Any, **kwargs: Any) -> None:
    paths = args[0] if args else kwargs['db_paths']
    for root in paths if isinstance(paths, list) else [paths]:
        check_regular(Path(root) / 'data.mdb')
    try:
        original(self, *args, **kwargs)
    except lmdb.Error as error:
        raise DataError(f'Cannot open the LMDB: {error}.') from error
    for env in self._client.values():
        if problem := find_cut(env, Path(env.path()) / 'data.mdb'):
            raise DataError(problem)


@patches(
    'an undecodable image causes a NoneType error that does not name the file',
    (img_util, 'imfrombytes'),
    install=replace_everywhere,
)
def _name_undecodable(original: Function, content: bytes, flag: Any = 'color', float32: bool = False) -> np.ndarray:
    if not isinstance(content, (bytes, memoryview)):  # a raw record, which the plugin's dataset patch decodes
        return original(content, flag, float32)
    image = decode_image(content, getattr(content, 'source', 'the image'), flag=flag)
    return image.astype(np.float32) / 255.0 if float32 else image


@patches(
    'errors from the test datasets do not identify the frame that is corrupt or has the wrong size',
    (data_util, 'read_img_seq'),
    install=replace_everywhere,
)
def _name_odd_frame(original: Function, path: Any, *args: Any, **kwargs: Any) -> torch.Tensor:
    paths = path if isinstance(path, list) else sorted(data_util.scandir(path, full_path=True))
    for name in paths:
        check_regular(name)  # OpenCV opens the path directly
    try:
        return original(path, *args, **kwargs)
    except cv2.error as error:
        raise DataError(f'Failed to decode a frame in {Path(paths[0]).parent}: {error.err or error}.') from error
    except (AttributeError, RuntimeError) as error:
        sizes = {}
        for name in paths:
            image = UnicodeOpenCV.imread(name)
            if image is None:
                raise DataError(f'{name} cannot be decoded. The file is truncated or corrupt.') from error
            sizes[name] = image.shape[:2]
        odd = next((name for name in paths if sizes[name] != sizes[paths[0]]), None)
        if odd is None:
            raise
        raise DataError(f'{odd} has size {sizes[odd]} (h, w), but {paths[0]} has size {sizes[paths[0]]}.') from error


@patches(
    'the training datasets check only the size of the first frame, and do not name a pair with the wrong scale',
    *((module, 'paired_random_crop') for module in _CROPPING),
)
def _check_all_sizes(
    original: Function, img_gts: Any, img_lqs: Any, gt_patch_size: int, scale: int, gt_path: Any = None
) -> Any:
    for name, images in (('GT', img_gts), ('LQ', img_lqs)):
        sizes = [image.shape[:2] for image in images] if isinstance(images, list) else []
        if len(set(sizes)) > 1:
            raise DataError(f'The {name} frames in the clip that contains {gt_path} differ in size: {sizes}.')
    try:
        return original(img_gts, img_lqs, gt_patch_size, scale, gt_path)
    except ValueError as error:
        # All clips of a dataset usually have one size, so BasicSR's advice to remove this one may not help.
        problem, is_small, _ = ' '.join(map(str, error.args)).partition('Please remove')
        fix = f'Lower datasets.train.gt_size, which is {gt_patch_size}' if is_small else f'Check scale ({scale})'
        raise DataError(f'{gt_path}: {" ".join(problem.split())} {fix}, or remove this sample.') from error


@patches(
    'with prefetch_mode cpu, an error in the prefetch thread makes training hang',
    (PrefetchGenerator, 'run'),
)
def _forward_error(original: Function, self: Any) -> None:
    self.error = None
    try:
        original(self)
    except Exception as error:  # forward it to the training loop, which is waiting for the next sample
        self.error = error
        self.queue.put(None)


@patches(
    'with prefetch_mode cpu, errors in the prefetch thread are not reported',
    (PrefetchGenerator, '__next__'),
)
def _raise_error(original: Function, self: Any) -> Any:
    try:
        return original(self)
    except StopIteration:
        if self.error is not None:
            raise self.error from None
        raise


def _read_uncropped(original: Function, self: Any, index: int, /) -> Any:
    if not vars(self).get('crops_only_borders'):
        return original(self, index)
    opt, self.opt = self.opt, {**self.opt, 'scale': sys.maxsize}  # the scale only determines the crop
    try:
        return crop_border(original(self, index), opt['scale'])
    finally:
        self.opt = opt


@functools.cache
def install() -> None:
    """Let a run keep ``PairedImageDataset`` from cropping most of a ground truth. Many forks have their own version."""
    paired = from_basicsr('data.paired_image_dataset', 'PairedImageDataset')
    if not is_missing(paired) and is_known_code(paired):
        paired.__getitem__ = wrap(paired.__getitem__, _read_uncropped)


PATCHES = (
    *_name_source,
    *_explain_failed_retries,
    *_reject_truncated,
    *_name_undecodable,
    *_name_odd_frame,
    *_check_all_sizes,
    *_forward_error,
    *_raise_error,
)
