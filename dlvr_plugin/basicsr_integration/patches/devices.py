"""Patches that let BasicSR's DDP wrapping, validation and Real-ESRGAN models run on a CPU."""

from collections import Counter
from typing import Any

import torch
from basicsr.models.base_model import BaseModel
from torch import nn
from torch.nn.parallel import DistributedDataParallel
from torch.utils.data import DataLoader

from dlvr_plugin.basicsr_integration.patch import patches, replace_everywhere
from dlvr_plugin.core.basicsr_api import from_basicsr, get_logger
from dlvr_plugin.core.wrappers import Function

RealESRGANModel = from_basicsr('models.realesrgan_model', 'RealESRGANModel')
RealESRNetModel = from_basicsr('models.realesrnet_model', 'RealESRNetModel')
VideoBaseModel = from_basicsr('models.video_base_model', 'VideoBaseModel')
VideoRecurrentModel = from_basicsr('models.video_recurrent_model', 'VideoRecurrentModel')


@patches('the DDP wrapper requests a CUDA device even on a CPU', (BaseModel, 'model_to_device'))
def _wrap_on_cpu(original: Function, self: BaseModel, net: nn.Module) -> nn.Module:
    if self.opt['dist'] and self.device.type == 'cpu':
        return DistributedDataParallel(
            net.to(self.device), find_unused_parameters=self.opt.get('find_unused_parameters', False)
        )
    return original(self, net)


@patches(
    'validation allocates its metric buffers on CUDA, and only for the first dataset',
    (VideoBaseModel, 'dist_validation'),
    (VideoRecurrentModel, 'dist_validation'),
)
def _keep_metrics_on_device(
    original: Function, self: BaseModel, dataloader: DataLoader, *args: Any, **kwargs: Any
) -> None:
    metrics = self.opt['val'].get('metrics')
    if metrics is not None:  # allocate buffers for this dataset; BasicSR would reuse the first dataset's buffers
        dataset: Any = dataloader.dataset
        counts = Counter(dataset.data_info['folder'])
        self.metric_results = {
            folder: torch.zeros(number, len(metrics), device=self.device) for folder, number in counts.items()
        }
    original(self, dataloader, *args, **kwargs)


@patches(
    'on a CPU, the validation of recurrent models squeezes the model inputs in place',
    (VideoRecurrentModel, 'feed_data'),
)
def _keep_dimensions(original: Function, self: BaseModel, data: dict[str, Any]) -> None:
    original(self, data)
    # On a CPU, these tensors are not copies of the sample, and validation squeezes the sample in place.
    self.lq = self.lq.view_as(self.lq)
    if 'gt' in data:
        self.gt = self.gt.view_as(self.gt)


@patches(
    'the Real-ESRGAN models move their filters to CUDA even on a CPU',
    (RealESRGANModel, '__init__'),
    (RealESRNetModel, '__init__'),
)
def _keep_filters_on_cpu(original: Function, self: BaseModel, opt: dict[str, Any]) -> None:
    filters = [original.__globals__[name] for name in ('DiffJPEG', 'USMSharp')] if opt['num_gpu'] == 0 else []
    for each in filters:
        each.cuda = lambda module: module
    try:
        original(self, opt)
    finally:
        for each in filters:
            del each.cuda


@patches(
    'the Real-ESRGAN models allocate their pool of samples on CUDA even on a CPU, and reject most batch sizes',
    (RealESRGANModel, '_dequeue_and_enqueue'),
    (RealESRNetModel, '_dequeue_and_enqueue'),
)
def _keep_pool_on_cpu(original: Function, self: BaseModel) -> None:
    if not hasattr(self, 'queue_lr') and (missing := -self.queue_size % len(self.lq)):
        self.queue_size += missing
        get_logger().info(f'Raised queue_size to {self.queue_size}, a multiple of the batch size {len(self.lq)}.')
    if self.device.type == 'cpu' and not hasattr(self, 'queue_lr'):
        self.queue_lr, self.queue_gt = (torch.zeros(self.queue_size, *each.shape[1:]) for each in (self.lq, self.gt))
        self.queue_ptr = 0
    original(self)


@patches(
    'filter2D fails for a batch that is not contiguous, as after the JPEG compression of Real-ESRGAN on a CPU',
    (from_basicsr('utils.img_process_util'), 'filter2D'),
    install=replace_everywhere,
)
def _filter_any_layout(original: Function, img: torch.Tensor, kernel: torch.Tensor) -> torch.Tensor:
    return original(img.contiguous(), kernel)


PATCHES = (
    *_wrap_on_cpu,
    *_keep_metrics_on_device,
    *_keep_dimensions,
    *_keep_filters_on_cpu,
    *_keep_pool_on_cpu,
    *_filter_any_layout,
)
