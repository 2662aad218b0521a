"""Reads the whole-clip samples of a test dataset frame by frame, so that a long clip is never in memory at once."""

from collections.abc import Iterator, Mapping
from typing import Any

from dlvr_plugin.core.basicsr_api import from_basicsr, hash_source
from dlvr_plugin.core.registries import DATASET_REGISTRY
from dlvr_plugin.core.stock_functions import stock_hash
from dlvr_plugin.data.clip_test_dataset import ClipTestDataset

_STOCK_SAMPLE = stock_hash('VideoRecurrentTestDataset.__getitem__')


def disable_clip_caches(opt: Mapping[str, Any]) -> None:
    """With ``val.chunk_frames``, keep BasicSR's recurrent test datasets from loading all their frames at the start."""
    for options in opt['datasets'].values() if (opt.get('val') or {}).get('chunk_frames') else ():
        if options.get('type') in DATASET_REGISTRY and _is_stock(DATASET_REGISTRY.get(options['type'])):
            options['cache_data'] = False


def read_clip_frames(dataset: Any, index: int) -> Iterator[dict[str, Any]]:
    """Yield ``lq`` (C, h, w) for each frame of a sample, with ``gt`` (C, H, W) and ``lq_path`` if available.

    A custom dataset can only provide its whole sample.
    """
    if type(dataset).__getitem__ is ClipTestDataset.__getitem__:
        yield from dataset.read_frames(index)
    elif _is_stock(type(dataset)) and not dataset.cache_data:
        clip, read = dataset.folders[index], from_basicsr('data.video_test_dataset').read_img_seq
        for lq, gt in zip(dataset.imgs_lq[clip], dataset.imgs_gt[clip], strict=True):
            yield {'lq': read([lq])[0], 'gt': read([gt])[0]}
    else:
        sample = dataset[index]
        keys = [key for key in ('lq', 'gt', 'lq_path') if not isinstance(sample.get(key, ''), str)]
        for frame in range(len(sample['lq'])):
            yield {key: sample[key][frame] for key in keys}


def _is_stock(dataset_class: Any) -> bool:
    return hash_source(getattr(dataset_class, '__getitem__', None)) == _STOCK_SAMPLE
