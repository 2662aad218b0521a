"""Print a table of DISTS, LPIPS and PSNR for 4x super-resolution checkpoints on whole test images.

The input is downsampled with MATLAB's bicubic kernel and rounded to 8 bits. DISTS and LPIPS (AlexNet) use the whole RGB
image. PSNR uses the luma, without a border of 4 pixels. Scores are cached in OUT, so an interrupted run resumes.
"""

import argparse
import hashlib
import json
import sys
from collections import defaultdict
from collections.abc import Mapping, Sequence
from pathlib import Path

import numpy as np
import torch
from runs import checkpoints_of, comparison_parser, hash_settings, markdown_table, training_minutes
from sheets import to_images, to_tensor
from torch import nn

from dlvr_plugin.clips.images import decode_image
from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.files import make_folder
from dlvr_plugin.core.filesystem.outputs import write_outputs
from dlvr_plugin.core.progress_bar import progress_bar
from dlvr_plugin.core.system import has_usable_gpu
from dlvr_plugin.metrics.dists_network import DistsDistance
from dlvr_plugin.metrics.lpips_distance import LpipsDistance
from dlvr_plugin.metrics.psnr_ssim import psnr
from dlvr_plugin.ops.resize import bicubic_downsample, round_to_eight_bits
from dlvr_plugin.tools.engine.model_files import load_model

SCALE = 4
_SUFFIXES = ('.bmp', '.jpeg', '.jpg', '.png')
DECIMALS = {'DISTS': 3, 'LPIPS': 3, 'PSNR': 2}


@torch.no_grad()
def upscale(net: nn.Module, truth: np.ndarray, device: str) -> np.ndarray:
    """Downsample a BGR uint8 image whose size is a multiple of the scale, and return its restoration."""
    rgb = to_tensor(truth[None])
    output = net.to(device)(round_to_eight_bits(bicubic_downsample(rgb, SCALE)).to(device))
    if output.shape != rgb.shape:
        raise DataError(f'A checkpoint gives the shape {tuple(output.shape)} for {tuple(rgb.shape)}. Pass 4x models.')
    return to_images(output)[0]


class Scorer:
    """Scores checkpoints image by image, so that the features of each ground truth are computed once."""

    def __init__(self, checkpoints: Sequence[Path], args: argparse.Namespace) -> None:
        self.nets = {path: load_model(path, option_file=args.opt).generator.net for path in checkpoints}
        self.dists = DistsDistance(weights=args.vgg_weights, device=args.device)
        self.lpips = LpipsDistance('alex', weights=args.lpips_weights, device=args.device)
        settings = hash_settings(args.lpips_weights, args.vgg_weights, args.opt)
        self.hashes = {path: hashlib.sha256(settings + path.read_bytes()).digest() for path in checkpoints}
        self.file, self.device = args.out / 'scores.json', args.device
        self.cache = json.loads(self.file.read_bytes()) if self.file.exists() else {}

    def __call__(self, file: Path) -> dict[Path, Mapping[str, float]]:
        """Return the scores of each checkpoint on one image."""
        content = file.read_bytes()
        keys = {path: hashlib.sha256(digest + content).hexdigest() for path, digest in self.hashes.items()}
        if new := [path for path, key in keys.items() if key not in self.cache]:
            truth = decode_image(content, str(file))
            truth = np.ascontiguousarray(truth[: len(truth) // SCALE * SCALE, : truth.shape[1] // SCALE * SCALE])
            maps, features = self.dists.maps(truth), self.lpips.features(truth)
            for path in new:
                image = upscale(self.nets[path], truth, self.device)
                self.cache[keys[path]] = {
                    'DISTS': self.dists.distance(self.dists.maps(image), maps),
                    'LPIPS': self.lpips.distance(self.lpips.features(image), features),
                    'PSNR': psnr(image, truth, crop_border=SCALE, color_space='y'),
                }
            write_outputs({self.file: json.dumps(self.cache).encode()})
        return {path: self.cache[key] for path, key in keys.items()}


def images_by_folder(folders: Sequence[Path]) -> dict[str, list[Path]]:
    """Return the images of each test set, keyed by the name of its folder.

    Raises:
        DataError: If a folder contains no images, or two folders have the same name.
    """
    images: dict[str, list[Path]] = {}
    for folder in folders:
        if folder.name in images:
            raise DataError(f'Two test sets are named {folder.name}, which labels their columns. Rename {folder}.')
        images[folder.name] = sorted(each for each in folder.glob('[!.]*') if each.suffix.lower() in _SUFFIXES)
        if not images[folder.name]:
            raise DataError(f'{folder} contains no images. Run scripts/benchmarks/quality/clean_photos.py first.')
    return images


def compare(args: argparse.Namespace) -> None:
    """Score the last checkpoint of each run on each folder, and print and save the table."""
    images = images_by_folder(args.gt)
    rows: dict[str, list[dict[str, float]]] = defaultdict(list)
    runs = []
    for method, path in args.methods:
        iteration, checkpoint = max(checkpoints_of(path).items())
        rows[method].append({'Minutes': training_minutes(path, iteration)})
        runs.append((checkpoint, rows[method][-1]))
    scorer = Scorer([checkpoint for checkpoint, _ in runs], args)
    make_folder(args.out)
    for name, files in images.items():
        scores = [scorer(file) for file in progress_bar(files, desc=name, unit='image')]
        for checkpoint, row in runs:
            row |= {f'{name} {key}': float(np.mean([each[checkpoint][key] for each in scores])) for key in DECIMALS}
    columns = {f'{name} {metric}': digits for name in images for metric, digits in DECIMALS.items()}
    text = markdown_table(rows, columns | {'Minutes': 0})
    write_outputs({args.out / 'table.md': text.encode()})
    print(text, end='')


def main() -> int:
    """Parse the arguments and run the comparison."""
    parser = comparison_parser(__doc__)
    parser.add_argument('--gt', type=Path, nargs='+', required=True, help='one folder of images per test set')
    device = 'cuda' if has_usable_gpu() else 'cpu'
    parser.add_argument('--device', default=device, help='PyTorch device (default: cuda if available)')
    args = parser.parse_args()
    return exit_code_of(lambda: compare(args))


if __name__ == '__main__':
    sys.exit(main())
