"""Fine-tune BasicVSR's reconstruction layers on cached propagation features, which is several times faster.

With frozen propagation, the features of a clip never change. They also come from the whole clip, so a sample of one
frame still contains the information of its neighbors. scripts/benchmarks/quality/cache_basicvsr.py writes the cache.
To use a checkpoint of CachedBasicVSR with dlvr restore, pass this file to --import.
"""

import random
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import numpy as np
import torch
import torch.nn.functional as F
from basicsr.archs.arch_util import flow_warp
from basicsr.archs.basicvsr_arch import BasicVSR
from basicsr.utils.registry import ARCH_REGISTRY, DATASET_REGISTRY
from torch import Tensor
from torch.utils.data import Dataset

from dlvr_plugin.archs import ArchSpec
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.clip_test_dataset import ClipTestDataset, ClipTestOptions

SCALE = 4
FEATURES, FRAMES, RESTORED = 'features.npy', 'gt.npy', 'restored.npy'


@ARCH_REGISTRY.register()
class CachedBasicVSR(BasicVSR):
    """BasicVSR that also accepts the result of ``propagate`` as its input. The weights also load as ``BasicVSR``."""

    spec = ArchSpec(takes='clip', gives='clip', scale=SCALE, is_recurrent=True)  # features have no smallest size

    def __init__(self, num_feat: int = 64, num_block: int = 30) -> None:
        super().__init__(num_feat, num_block)
        for part in (self.spynet, self.backward_trunk, self.forward_trunk):
            part.requires_grad_(False)

    @torch.no_grad()
    def propagate(self, clip: Tensor) -> Tensor:
        """Concatenate a clip (T, 3, h, w) with its backward and forward features, giving (T, 3 + 2 * C, h, w)."""
        forward_flows, backward_flows = (each[0].permute(0, 2, 3, 1) for each in self.get_flow(clip[None]))
        backward = _recur(self.backward_trunk, clip.flip(0), backward_flows.flip(0), self.num_feat).flip(0)
        return torch.cat((clip, backward, _recur(self.forward_trunk, clip, forward_flows, self.num_feat)), dim=1)

    def forward(self, x: Tensor) -> Tensor:
        """Reconstruct clips (B, T, 3, 4h, 4w) from features (B, T, 3 + 2 * C, h, w), or from RGB clips."""
        if x.shape[2] == 3:
            return super().forward(x)
        frames = _fastest_layout(x.flatten(0, 1))
        out = self.lrelu(self.fusion(frames[:, 3:]))
        for conv in (self.upconv1, self.upconv2):
            out = self.lrelu(self.pixel_shuffle(conv(out)))
        out = self.conv_last(self.lrelu(self.conv_hr(out)))
        base = F.interpolate(frames[:, :3], scale_factor=SCALE, mode='bilinear', align_corners=False)
        return (out + base).unflatten(0, x.shape[:2])


@ARCH_REGISTRY.register()
class CachedBasicVSRFrame(CachedBasicVSR):
    """``CachedBasicVSR`` as a single-image network, so that training restores only the center frame of a window."""

    spec = ArchSpec(takes='frame', gives='frame', scale=SCALE)

    def forward(self, x: Tensor) -> Tensor:
        """Reconstruct frames (B, 3, 4h, 4w) from features (B, 3 + 2 * C, h, w)."""
        if x.shape[-3] == 3:
            raise DataError('CachedBasicVSRFrame requires cached features, got RGB. Load its weights as BasicVSR.')
        return super().forward(x[:, None] if x.dim() == 4 else x)[:, 0]


@ARCH_REGISTRY.register()
class AlreadyRestored(torch.nn.Module):
    """Return the input. With cached outputs, this replaces the frozen generator while only T is trained."""

    def __init__(self) -> None:
        super().__init__()
        self.gain = torch.nn.Parameter(torch.ones(()))  # BasicSR's optimizer requires a parameter

    def forward(self, x: Tensor) -> Tensor:
        """Return the frames (B, 3, H, W) unchanged."""
        return x * self.gain


def _recur(trunk: torch.nn.Module, clip: Tensor, flows: Tensor, num_feat: int) -> Tensor:
    states: list[Tensor] = []
    for frame, flow in zip(clip, (None, *flows), strict=True):
        state = frame.new_zeros(1, num_feat, *frame.shape[1:]) if flow is None else flow_warp(states[-1], flow[None])
        states.append(trunk(_fastest_layout(torch.cat((frame[None], state), dim=1))))
    return torch.cat(states)


def _open(file: Path) -> np.ndarray:
    try:
        return np.load(file, mmap_mode='r')
    except (ValueError, EOFError) as error:
        raise DataError(f'{file} is truncated or corrupt. Delete its folder, and cache the clips again.') from error


def _fastest_layout(frames: Tensor) -> Tensor:
    return frames.contiguous(memory_format=torch.channels_last) if frames.device.type == 'cpu' else frames


@DATASET_REGISTRY.register()
class CachedBasicVSRDataset(Dataset):
    """Random crops of ``num_frame`` frames and ``gt_size`` pixels from the cache in ``dataroot_gt``.

    There are no flips or rotations, because the features of a flipped clip are not the flipped features. With
    ``restored: true``, the inputs are the generator's cached outputs. With ``by_length: true``, a clip is drawn once
    per possible first frame, so that long clips count more. ``repeats`` maps the names of clips to further factors.
    With ``lq_frames: middle``, the input is only the center frame, as a single-image model expects.
    ``gt_frames: middle`` does the same for the ground truth.
    """

    def __init__(self, opt: dict[str, Any]) -> None:
        self.opt = opt
        self.clips = sorted(path.parent for path in Path(opt['dataroot_gt']).glob(f'[!.]*/{FEATURES}'))
        if not self.clips:
            raise DataError(
                f'{opt["dataroot_gt"]} contains no cached clips. Run scripts/benchmarks/quality/cache_basicvsr.py.'
            )
        if opt.get('restored') and (missing := [clip for clip in self.clips if not (clip / RESTORED).exists()]):
            raise DataError(
                f'{missing[0]} has no {RESTORED}. Run scripts/benchmarks/quality/cache_basicvsr.py --restored.'
            )
        repeats = opt.get('repeats') or {}
        self.clips = [clip for clip in self.clips for _ in range(repeats.get(clip.name, 1))]
        if opt.get('by_length'):
            lengths = {clip: len(_open(clip / FRAMES)) for clip in self.clips}
            self.clips = [clip for clip in self.clips for _ in range(max(lengths[clip] - opt['num_frame'], 0) + 1)]

    def __len__(self) -> int:
        return len(self.clips)

    def __getitem__(self, index: int) -> dict[str, Tensor]:
        features, frames = (_open(self.clips[index] / name) for name in (FEATURES, FRAMES))
        sizes = (self.opt['num_frame'], *[self.opt['gt_size'] // SCALE] * 2)
        if any(size > length for size, length in zip(sizes, features.shape, strict=False)):
            raise DataError(
                f'{self.clips[index]} has the shape {frames.shape[:3]}, which is too small for num_frame='
                f'{self.opt["num_frame"]} and gt_size={self.opt["gt_size"]}. Reduce these options.'
            )
        starts = [random.randint(0, length - size) for size, length in zip(sizes, features.shape, strict=False)]
        time, *area = (slice(start, start + size) for start, size in zip(starts, sizes, strict=True))
        large = (time, *(slice(SCALE * each.start, SCALE * each.stop) for each in area))
        lq, gt = features[time, area[0], area[1]], frames[large]
        if self.opt.get('restored'):
            lq = _open(self.clips[index] / RESTORED)[large]
        lq, gt = (torch.from_numpy(each.astype(np.float32)).permute(0, 3, 1, 2) for each in (lq, gt))
        clips = {'lq': lq, 'gt': gt / 255}
        return {key: x[len(x) // 2] if self.opt.get(f'{key}_frames') == 'middle' else x for key, x in clips.items()}


@dataclass(frozen=True, kw_only=True)
class CachedTestOptions(ClipTestOptions):
    """The options of ``ClipTestDataset``, and the folder with the cache of ``dataroot_gt``."""

    cache: str


@DATASET_REGISTRY.register()
class CachedBasicVSRTestDataset(ClipTestDataset):
    """The single frames of ``ClipTestDataset``, with their cached features as the input."""

    Options = CachedTestOptions

    def __init__(self, opt: dict[str, Any]) -> None:
        super().__init__({**opt, 'num_frame': 1})
        self.files = {clip: Path(opt['cache'], clip, FEATURES) for clip in self.folders}
        for clip, file in self.files.items():
            length = self.data_info['folder'].count(clip)
            if not file.exists() or len(_open(file)) != length:
                raise DataError(
                    f'{file} does not contain the {length} frames of clip {clip}. Cache {opt["dataroot_gt"]} with '
                    'scripts/benchmarks/quality/cache_basicvsr.py.'
                )

    def __getitem__(self, index: int) -> dict[str, Any]:
        sample = super().__getitem__(index)
        features = _open(self.files[sample['folder']])[int(sample['idx'].split('/')[0])]
        return {**sample, 'lq': torch.from_numpy(features.astype(np.float32)).permute(2, 0, 1)}
