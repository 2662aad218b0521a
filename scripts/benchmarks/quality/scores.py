"""Scores restored clips with ``dlvr evaluate``, which reuses the values that it has computed before."""

import argparse
import json
from collections.abc import Mapping, Sequence
from pathlib import Path

from artifacts import color_scores
from clip_sets import derive
from tables import Row

from dlvr_plugin.cli.main import main as dlvr
from dlvr_plugin.data.clips.clip_reader import ClipReader

_DISTS_FRAMES = slice(5, None, 10)  # on a CPU, DISTS of all frames would take longer than everything else
Folders = Mapping[str, Path]  # by the name of their set


def _evaluate(truth: Folders, methods: Mapping[str, Folders], out: Path, flags: Sequence[str]) -> dict[str, Row]:
    """Return the methods of each set's metrics.json. The folders of a method may differ only in the set's name."""
    first = next(iter(truth))
    words = ['evaluate', '--sets', *(f'{name}={folder}' for name, folder in truth.items()), '--results']
    words += [f'{method}={folders[first].parent}' for method, folders in methods.items()]
    if code := dlvr([*words, '--skip-frames', '0', '--crop-border', '0', '--jobs', '1', '--out', str(out), *flags]):
        raise SystemExit(code)
    return {name: json.loads((out / name / 'metrics.json').read_bytes())['methods'] for name in truth}


def _thinned(folders: Folders) -> Folders:
    return {
        name: derive(folder, folder.parent / 'thinned' / name, lambda _, frames: frames[_DISTS_FRAMES])
        for name, folder in folders.items()
    }


def score(
    truth: Folders, methods: Mapping[str, Folders], out: Path, args: argparse.Namespace, *, squared_tof: bool = False
) -> dict[tuple[str, str, str], Row]:
    """Return the scores by set, method and clip. No frames or borders are skipped, except for DISTS."""
    device = ['--device', args.device]
    lpips = ['--lpips-weights', str(args.lpips_weights)] if args.lpips_weights else []
    dists = ['--dists-weights', str(args.vgg_weights)] if args.vgg_weights else []
    main = _evaluate(truth, methods, out, ['--metrics', 'lpips', 'psnr', 'tof', 'grid', 'mosaic', *device, *lpips])
    thinned = {method: _thinned(folders) for method, folders in methods.items()}
    textures = _evaluate(_thinned(truth), thinned, out / 'dists', ['--metrics', 'dists', *device, *dists])
    flags = ['--metrics', 'tof', '--tof-norm', 'squared']
    squared = _evaluate(truth, methods, out / 'squared_tof', flags) if squared_tof else None
    rows = {}
    for name, folder in truth.items():
        for method, folders in methods.items():
            for clip, found in main[name][method]['clips'].items():
                row = found['mean'] | textures[name][method]['clips'][clip]['mean']
                row |= {'flow_mse': squared[name][method]['clips'][clip]['mean']['tof']} if squared else {}
                frames = (ClipReader(each).read_frames(clip) for each in (folders[name], folder))
                rows[name, method, clip] = row | color_scores(*frames)
    return rows
