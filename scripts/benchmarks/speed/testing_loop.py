"""Time BasicSR's test script on one synthetic 720p clip with EDVR-M, which has random weights.

With the plugin, the included test file saves the frames, and computes LPIPS, PSNR, SSIM and both kinds of tOF.
Unpatched BasicSR saves the frames, and computes only PSNR and SSIM. The times exclude the start-up.
"""

import argparse
import os
import re
import subprocess
import sys
import tempfile
from datetime import datetime
from pathlib import Path

import torch
import yaml
from arguments import positive
from reds_stand_in import read_options, write_clips, write_weights
from stock_step import hardware, make_framework_importable

_START = {
    'BasicSR': 'import stock_step; stock_step.make_framework_importable()',
    'plugin': 'import dlvr_plugin',
}


def seconds_of(name: str, root: Path) -> float:
    """Run the test in a new process, and return the time between the start of the test set and its scores."""
    opt = read_options('test_EDVR_M_x4_SR_REDS4') | {'name': name, 'num_gpu': int(torch.cuda.is_available())}
    opt['path']['pretrain_network_g'] = 'EDVR.pth'
    metrics = opt['val']['metrics']
    metrics['lpips']['random_weights'] = True
    if name == 'BasicSR':
        stock = {key: metrics[key] | {'type': f'calculate_{key}'} for key in ('psnr', 'ssim')}
        opt['val'] = {'save_img': True, 'suffix': None, 'metrics': stock}
    (root / 'test.yml').write_text(yaml.safe_dump(opt), encoding='utf-8')
    code = (
        f'import sys; sys.path.append(sys.argv.pop()); {_START[name]}; import basicsr.test as t; t.test_pipeline(".")'
    )
    command = [sys.executable, '-c', code, '-opt', 'test.yml', str(Path(__file__).resolve().parent)]
    done = subprocess.run(command, cwd=root, env=os.environ | {'DLVR_ROOT': str(root)}, capture_output=True, text=True)
    if done.returncode:
        sys.exit(f'{name} has failed:\n{done.stderr[-2000:]}')
    stamps = re.findall(r'(\S+ \S+) INFO: (?:Testing REDS4|Validation REDS4)', done.stderr)
    start, end = (datetime.strptime(each[-23:], '%Y-%m-%d %H:%M:%S,%f') for each in (stamps[0], stamps[-1]))
    return (end - start).total_seconds()


def main() -> None:
    """Run the benchmark, and print the time per frame."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('--frames', type=positive, default=100, choices=range(6, 101), metavar='N', help='6 to 100')
    args = parser.parse_args()
    make_framework_importable()
    print(f'{hardware("cuda" if torch.cuda.is_available() else "cpu")}, {os.cpu_count()} cores, {args.frames} frames')
    with tempfile.TemporaryDirectory() as folder:
        clips = Path(folder, 'datasets/REDS4')
        write_clips(clips / 'GT', clips / 'BIx4', (720, 1280), ('000',), args.frames)
        write_weights(read_options('test_EDVR_M_x4_SR_REDS4')['network_g'], Path(folder, 'EDVR.pth'))
        for name in _START:
            print(f'{name:8}{1000 * seconds_of(name, Path(folder)) / args.frames:6.0f} ms per frame', flush=True)


if __name__ == '__main__':
    main()
