"""Compare single-image super-resolution checkpoints with several metrics, contact sheets and blind pairs.

Each ground-truth image gives one central crop, which is degraded and restored. The first method is the reference.
Overshoot is meaningful only if it was trained with a pixel loss. Flat is the fine noise in flat areas, relative to the
ground truth. If the metrics improve and the blind rating does not, the result is not better.

Raters can clearly prefer one seed of a recipe to another, so the images of a method alternate between its runs.
Give a rater only the folder OUT/pairs. Save the answers as lines such as "001.png left" (or right, or tie), and run the
same command again with --answers. Scores are cached in OUT, so only new checkpoints are scored.
"""

import argparse
import hashlib
import itertools
import json
import random
import sys
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

import numpy as np
import torch
from artifacts import chroma_noise, color_drift, flat_noise, overshoot, phase_variation
from dino import dino_distance
from ratings import tally
from runs import checkpoints_of, comparison_parser, hash_settings, markdown_table, paired_change, training_minutes
from sheets import SIZE, Crops, blind_pairs, contact_sheet, draw_curves, to_images, to_tensor
from torch import Tensor

from dlvr_plugin.clips.images import decode_image, image_bytes
from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.outputs import write_outputs
from dlvr_plugin.core.progress_bar import progress_bar
from dlvr_plugin.data.realistic.degradation import RealisticDegradation
from dlvr_plugin.metrics.dists_network import DistsDistance
from dlvr_plugin.metrics.frames import Frame
from dlvr_plugin.metrics.grid import grid
from dlvr_plugin.metrics.lpips_distance import LpipsDistance
from dlvr_plugin.metrics.psnr_ssim import psnr
from dlvr_plugin.ops.resize import bicubic_downsample, round_to_eight_bits
from dlvr_plugin.tools.engine.model_files import load_model
from dlvr_plugin.video.reader import read_video

CACHED = {'DISTS': 4, 'LPIPS': 4, 'LPIPS-VGG': 4, 'DINOv2': 4, 'PSNR': 2, 'Grid': 2, 'Chroma': 2, 'Drift': 2}
DECIMALS = {**CACHED, 'Flat': 2, 'Overshoot': 2}  # the last two also depend on the other crops and on the reference
_MARGIN = 24  # restored around the crop, so that it has no border effects
_ROWS = 4  # per contact sheet

Scores = dict[str, dict[str, float]]  # by crop and metric


def read_crops(paths: Sequence[Path]) -> dict[str, np.ndarray]:
    """Return the central crop of each image, with its margin. A folder stands for the images under it."""
    crops, side = {}, SIZE + 2 * _MARGIN
    for path in paths:
        files = sorted(each for each in path.rglob('*') if each.suffix.lower() in ('.jpg', '.jpeg', '.png'))
        if path.is_dir() and not files:
            raise DataError(f'{path} contains no JPEG or PNG images. Pass images, or the folder that contains them.')
        for file in files or [path]:
            image = decode_image(file.read_bytes(), str(file))
            top, left = ((each - side) // 2 for each in image.shape[:2])
            if min(top, left) < 0:
                raise DataError(f'{file} is {image.shape[1]}x{image.shape[0]}. Use images of at least {side}x{side}.')
            crops[f'{len(crops) + 1} {file.stem}'] = image[top : top + side, left : left + side]
    return crops


def degrade(truths: Crops, scale: int, preset: str | None) -> dict[str, Tensor]:
    """Return the input (1, 3, h, w) for each crop. A preset gives the same input in every run."""
    if preset is None:
        return {
            name: round_to_eight_bits(bicubic_downsample(to_tensor(each[None]), scale)) for name, each in truths.items()
        }
    degradation, rng = RealisticDegradation.from_options({'preset': preset}, scale=scale), random.Random(0)
    return {name: degradation.draw(rng, num_frames=1)(to_tensor(each[None])) for name, each in truths.items()}


def read_footage(videos: Sequence[Path], scale: int) -> dict[str, Tensor]:
    """Return up to four inputs (1, 3, h, w) per video: the quarters of a central square, from frames 0, 5, 10 and 15.

    Raises:
        DataError: If a video cannot be read or is too small.
    """
    inputs, side, step = {}, (SIZE + 2 * _MARGIN) // scale, SIZE // scale
    for number, video in enumerate(videos, 1):
        for index, frame in enumerate(itertools.islice(read_video(video), 0, 20, 5)):
            top, left = ((each - side - step) // 2 for each in frame.shape[:2])
            if min(top, left) < 0:
                raise DataError(
                    f'{video} is {frame.shape[1]}x{frame.shape[0]}. Use videos of at least {side + step}x{side + step}.'
                )
            top, left = top + step * (index // 2), left + step * (index % 2)
            inputs[f'{number}.{index + 1} {video.stem}'] = to_tensor(frame[None, top : top + side, left : left + side])
    return inputs


@torch.no_grad()
def restore(checkpoint: Path, inputs: Mapping[str, Tensor], scale: int, option_file: Path | None) -> Crops:
    """Restore each input with a checkpoint's EMA weights, and remove the margin."""
    net, restored = load_model(checkpoint, option_file=option_file).generator.net, {}
    for name, low in inputs.items():
        output = net(low)
        if output.shape[-1] != scale * low.shape[-1]:
            raise DataError(f'{checkpoint} does not upscale images by {scale}. Pass its factor with --scale.')
        restored[name] = _inner(to_images(output)[0])
    return restored


def _inner(image: np.ndarray) -> np.ndarray:
    return np.ascontiguousarray(image[_MARGIN:-_MARGIN, _MARGIN:-_MARGIN])


class Scorer:
    """Computes all metrics of a crop. A weights argument of None downloads torchvision's file on first use."""

    def __init__(self, *, alexnet: Path | None, vgg16: Path | None) -> None:
        self.dists = DistsDistance(weights=vgg16)
        self.lpips, self.lpips_vgg = LpipsDistance('alex', weights=alexnet), LpipsDistance('vgg', weights=vgg16)

    def __call__(self, truth: np.ndarray, restored: list[np.ndarray]) -> list[dict[str, float]]:
        """Score several restorations of one ground-truth crop. All images are BGR uint8 arrays (h, w, 3)."""
        maps, frame = self.dists.maps(truth), Frame(truth)
        alex, vgg = self.lpips.features(truth), self.lpips_vgg.features(truth)
        return [
            {
                'DISTS': self.dists.distance(self.dists.maps(image), maps),
                'LPIPS': self.lpips.distance(self.lpips.features(image), alex),
                'LPIPS-VGG': self.lpips_vgg.distance(self.lpips_vgg.features(image), vgg),
                'DINOv2': dino_distance(Frame(image), frame),
                'PSNR': psnr(image, truth),
                'Grid': grid(image, truth),
                'Chroma': chroma_noise(image),
                'Drift': color_drift(image, truth),
            }
            for image in restored
        ]


def score(truths: Crops, results: Mapping[Path, Crops], args: argparse.Namespace) -> dict[Path, Scores]:
    """Score each crop of each checkpoint. The cache is keyed by content, and is saved after each crop."""
    file, scorer = args.out / 'cache.json', None
    cache = json.loads(file.read_bytes()) if file.exists() else {}
    settings = hash_settings(args.lpips_weights, args.vgg_weights) + repr(list(CACHED)).encode()
    scores: dict[Path, Scores] = defaultdict(dict)
    reference = next(iter(results.values()))
    true_noise = max(float(np.mean([flat_noise(each, each) for each in truths.values()])), 1e-6)
    for name, truth in progress_bar(truths.items(), desc='Scoring', unit='crop'):
        keys = {
            path: hashlib.sha256(settings + truth.tobytes() + crops[name].tobytes()).hexdigest()
            for path, crops in results.items()
        }
        if new := {key: results[path][name] for path, key in keys.items() if key not in cache}:
            scorer = scorer or Scorer(alexnet=args.lpips_weights, vgg16=args.vgg_weights)
            cache.update(zip(new, scorer(truth, list(new.values())), strict=True))
            write_outputs({file: json.dumps(cache).encode()})
        for path, key in keys.items():
            image = results[path][name]
            relative = {'Flat': flat_noise(image, truth) / true_noise, 'Overshoot': overshoot(image, reference[name])}
            scores[path][name] = cache[key] | relative
    return scores


def mean_over_crops(scores: Scores) -> dict[str, float]:
    """Return the mean of each metric."""
    return {metric: float(np.nanmean([each[metric] for each in scores.values()])) for metric in DECIMALS}


def alternate(runs: Sequence[Mapping[int, Path]], crops: Iterable[str]) -> dict[str, Path]:
    """Assign the last checkpoint of one run to each crop, in turn."""
    return dict(zip(crops, itertools.cycle(run[max(run)] for run in runs)))


def judge(args: argparse.Namespace) -> None:
    """Write the table, curves, contact sheets and blind pairs, and print the table."""
    runs: dict[str, list[dict[int, Path]]] = defaultdict(list)
    for method, path in args.methods:
        found = checkpoints_of(path)
        runs[method].append(found if args.curves else dict([max(found.items())]))
    padded = read_crops(args.gt)
    truths = {name: _inner(each) for name, each in padded.items()}
    paths = list(dict.fromkeys(path for each in runs.values() for run in each for path in run.values()))
    footage = read_footage(args.footage, args.scale)
    inputs = degrade(padded, args.scale, args.preset) | footage
    results = {path: restore(path, inputs, args.scale, args.opt) for path in progress_bar(paths, desc='Restoring')}
    (args.out / 'pairs').mkdir(parents=True, exist_ok=True)
    scores = score(truths, results, args)
    curves = {
        method: [
            {i: mean_over_crops(scores[p]) | {'Minutes': training_minutes(p.parent.parent, i)} for i, p in run.items()}
            for run in each
        ]
        for method, each in runs.items()
    }
    text = markdown_table({method: [run[max(run)] for run in each] for method, each in curves.items()}, DECIMALS)
    text += (
        f'\n{len(truths)} crops. Chroma of the ground truth: {np.mean([*map(chroma_noise, truths.values())]):.2f}.\n'
    )

    shown = {method: alternate(each, truths) for method, each in runs.items()}
    images = {method: {name: results[path][name] for name, path in each.items()} for method, each in shown.items()}
    reference, *others = shown
    for method, metric in itertools.product(others if len(truths) > 1 else (), ('DISTS', 'LPIPS')):
        new, old = ([scores[path][name][metric] for name, path in shown[each].items()] for each in (method, reference))
        text += f'{metric} of {method} against {reference}, 95% interval over crops: {paired_change(new, old)}.\n'
    rise = {
        n: max(scores[shown[m][n]][n]['DISTS'] for m in others or shown) - scores[shown[reference][n]][n]['DISTS']
        for n in truths
    }
    worst_first = sorted(truths, key=lambda name: -rise[name])
    drawn = {
        f'sheet_{start // _ROWS + 1}.png': contact_sheet(
            {**images, 'Ground truth': truths}, worst_first[start : start + _ROWS]
        )
        for start in range(0, len(truths), _ROWS)
    }
    if footage:
        images = {
            method: {name: results[path][name] for name, path in alternate(each, footage).items()}
            for method, each in runs.items()
        }
        for start in range(0, len(footage), _ROWS):
            drawn[f'footage_{start // _ROWS + 1}.png'] = contact_sheet(images, list(footage)[start : start + _ROWS])
        grids = (f'{method} {phase_variation(crops.values(), args.scale):.1f}%' for method, crops in images.items())
        text += f'Variation between the sub-pixel phases on the footage: {", ".join(grids)}.\n'
    pairs = {f'{number:03d}.png': pair for number, pair in enumerate(blind_pairs(images, reference), 1)}
    drawn |= {f'pairs/{name}': image for name, (image, _) in pairs.items()}
    keys = {name: key for name, (_, key) in pairs.items()}
    files = {name: image_bytes(Path(name), image) for name, image in drawn.items()}
    files['key.json'] = json.dumps(keys, indent=1).encode()
    if args.answers:
        if not (args.out / 'key.json').exists() or (args.out / 'key.json').read_bytes() != files['key.json']:
            raise DataError(
                f'{args.out} has no pairs for these methods. Repeat the command that wrote the rated pairs.'
            )
        text += '\n' + tally(args.answers, keys, reference)
    files |= {'table.md': text.encode()} | ({'curves.png': draw_curves(curves)} if args.curves else {})
    write_outputs({args.out / name: content for name, content in files.items()}, sync=False)
    print(f'{text}\nsheet_1.png in {args.out} shows the worst crops. The blind rating uses {len(pairs)} pairs.')


def main() -> int:
    """Parse the arguments and run the comparison."""
    parser = comparison_parser(__doc__)
    parser.add_argument('--gt', type=Path, nargs='+', required=True, help='ground-truth images, or folders of images')
    parser.add_argument('--scale', type=int, choices=(2, 3, 4), default=4, help='upscaling factor (default: 4)')
    parser.add_argument('--preset', help='realistic degradation preset, such as web (default: bicubic downsampling)')
    parser.add_argument(
        '--footage', type=Path, nargs='+', default=(), help='low-quality videos to take the blind pairs from instead'
    )
    parser.add_argument('--curves', action='store_true', help='plot all checkpoints of each experiment folder')
    parser.add_argument('--answers', type=Path, help="a rater's answers for the pairs in the output folder")
    args = parser.parse_args()
    return exit_code_of(lambda: judge(args))


if __name__ == '__main__':
    sys.exit(main())
