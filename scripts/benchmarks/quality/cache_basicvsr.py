"""Cache BasicVSR's propagation features for options/published/basicvsr_cache.py. An interrupted run resumes.

The cache takes 19 bytes per ground-truth pixel. It is valid only for models with the same flow and propagation weights.
"""

import argparse
import io
import sys
from pathlib import Path

import numpy as np
import torch
from derived_folders import ORIGIN, is_cached
from tqdm import tqdm

from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.errors import CheckpointError, DataError
from dlvr_plugin.core.filesystem.files import atomic_folder, write_atomic
from dlvr_plugin.core.filesystem.regular_files import hash_file
from dlvr_plugin.core.system import has_usable_gpu
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.ops.resize import bicubic_downsample, round_to_eight_bits
from dlvr_plugin.tools.scoring.parts import digest_of
from dlvr_plugin.weights.checkpoint import read_weights

sys.path.append(str(Path(__file__).parents[3] / 'options' / 'published'))
from basicvsr_cache import FEATURES, FRAMES, RESTORED, SCALE, CachedBasicVSR

SMALLEST = 33 * SCALE  # the flow network requires inputs larger than 32 pixels


def cache_clips(weights: Path, clips: Path, target: Path, *, restored: bool = False) -> None:
    """Downsample each clip with the bicubic kernel, and save its features and its RGB frames with channels last."""
    net, device = CachedBasicVSR(), 'cuda' if has_usable_gpu() else 'cpu'
    try:
        net.load_state_dict(read_weights(weights))
    except RuntimeError as error:
        raise CheckpointError(f"{weights} does not contain BasicSR's BasicVSR. Pass its official weights.") from error
    reader = ClipReader(clips)
    of_weights = hash_file(weights)
    origins = {name: digest_of([of_weights, reader.hash_files(name)]) for name in reader.names}
    names = [name for name in reader.names if not is_cached(target / name, origins[name])]
    if kept := len(reader.names) - len(names):
        print(f'Skipping {kept} clips that are already in {target}.')
    for name in tqdm(names, unit='clip', disable=None):
        frames = np.stack(list(reader.read_frames(name)))[..., ::-1]
        height, width = (side - side % SCALE for side in frames.shape[1:3])
        if len(frames) < 2 or min(height, width) < SMALLEST:
            raise DataError(
                f'Clip {name} has the shape {frames.shape[:3]}, but BasicVSR requires two frames of at least '
                f'{SMALLEST}x{SMALLEST} pixels. Remove the clip.'
            )
        frames = frames[:, :height, :width].copy()
        low = round_to_eight_bits(bicubic_downsample(torch.from_numpy(frames).permute(0, 3, 1, 2) / 255, SCALE))
        features = net.to(device).propagate(low.to(device)).permute(0, 2, 3, 1).half().contiguous()
        with atomic_folder(target / name) as partial:
            np.save(partial / FEATURES, features.cpu().numpy())
            np.save(partial / FRAMES, frames)
            (partial / ORIGIN).write_bytes(origins[name].encode())
    if restored:
        _cache_outputs(net.to(device), [target / name for name in reader.names], device)


@torch.no_grad()
def _cache_outputs(net: CachedBasicVSR, folders: list[Path], device: str) -> None:
    for folder in tqdm([each for each in folders if not (each / RESTORED).exists()], unit='clip', disable=None):
        features = torch.from_numpy(np.load(folder / FEATURES)).permute(0, 3, 1, 2)
        frames = torch.cat([net(frame[None, None].to(device).float())[0].half().cpu() for frame in features])
        content = io.BytesIO()
        np.save(content, frames.permute(0, 2, 3, 1).contiguous().numpy())
        write_atomic(folder / RESTORED, content.getvalue(), sync=False)


if __name__ == '__main__':
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('weights', type=Path, help='checkpoint of BasicVSR')
    parser.add_argument('clips', type=Path, help='ground-truth clips')
    parser.add_argument('target', type=Path, help='output folder')
    parser.add_argument('--restored', action='store_true', help='also cache the outputs, in 6 more bytes per pixel')
    args = parser.parse_args()
    sys.exit(exit_code_of(lambda: cache_clips(args.weights, args.clips, args.target, restored=args.restored)))
