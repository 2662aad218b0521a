"""Compare dlvr restore with an older checkout and BasicSR's inference_basicvsr.py, all with basicvsr-learned.

Each runs as a whole command with one thread, on a tripod shot and a moving clip (see window_lengths.py). The script
prints a CSV, and saves the frames and their temporal profiles. It requires Linux.
"""

import argparse
import os
import subprocess
import sys
from contextlib import redirect_stdout
from pathlib import Path

import cv2
import numpy as np
from window_lengths import HEADER, make_pair, restore, score

from dlvr_plugin.cli.main import main
from dlvr_plugin.data.preparation.build import write_clip


def read(folder: Path) -> list[np.ndarray]:
    """Return the BGR frames of a folder."""
    return [cv2.imread(str(file)) for file in sorted(folder.glob('*.png'))]


def measure(words: list[object], checkout: Path, folder: Path) -> str:
    """Run Python with the plugin of a checkout, and return its CPU seconds and its peak memory in GiB."""
    environment = os.environ | {
        'PYTHONPATH': str(checkout.resolve()),
        'OMP_NUM_THREADS': '1',
        'CUDA_VISIBLE_DEVICES': '-1',
    }
    process = subprocess.Popen([sys.executable, *map(str, words)], cwd=folder, env=environment, stdout=sys.stderr)
    _, status, usage = os.wait4(process.pid, 0)
    if status:
        sys.exit(f'{words} failed.')
    return f'{usage.ru_utime + usage.ru_stime:.0f},{usage.ru_maxrss / 2**20:.2f}'


if __name__ == '__main__':
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('clip', type=Path, help='ground-truth PNG frames, which are downscaled to 256x144')
    parser.add_argument('older', type=Path, help='checkout of an older version')
    parser.add_argument('script', type=Path, help="BasicSR's inference/inference_basicvsr.py")
    parser.add_argument('out', type=Path, help='new folder for the results')
    args, checkout = parser.parse_args(), Path(__file__).parents[3]
    args.out.mkdir(parents=True)
    with redirect_stdout(sys.stderr):
        if main(['export', 'basicvsr-learned', str(args.out / 'net.pth')]):
            sys.exit(1)
    frames = [cv2.resize(each, (256, 144), interpolation=cv2.INTER_AREA) for each in read(args.clip)]
    print(f'kind,command,seconds,gib,{HEADER}')
    for kind in ('tripod', 'moving'):
        gt, lq = make_pair(frames, kind)
        write_clip(args.out / kind, list(lq))
        ours = ['-m', 'dlvr_plugin.cli', 'restore', kind, '--model', 'net.pth', '-o']
        theirs = [args.script.resolve(), '--model_path', 'net.pth', '--input_path', kind, '--save_path']
        clips = [gt]
        for name, words, code in (
            ('current', ours, checkout),
            ('older', ours, args.older),
            ('BasicSR', theirs, checkout),
        ):
            cost = measure([*words, f'{kind}_{name}'], code, args.out)
            clips.append(np.stack(read(args.out / f'{kind}_{name}')))
            print(f'{kind},{name},{cost},{score(clips[-1], gt)}', flush=True)
        cv2.imwrite(str(args.out / f'{kind}_profiles.png'), np.vstack([clip[:, 80] for clip in clips]))
        if kind == 'tripod':
            print(f'{kind},nine frames,,,{score(restore("basicvsr-learned", lq[..., ::-1], "short"), gt[..., ::-1])}')
