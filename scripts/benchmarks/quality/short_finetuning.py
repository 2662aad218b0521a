"""Fine-tune a model with the manual's commands on videos of DAVIS 2016, and score it before and after.

The command works in the current folder, and appends to short_finetuning.csv there. Without --method, it scores the
starting model. Choose settings on the validation set, and use --long only to check the chosen ones.
"""

import argparse
import csv
import json
import os
import subprocess
import sys
from pathlib import Path

import cv2
import imageio_ffmpeg
import yaml

VALIDATION, LONG = ('camel', 'car-shadow', 'dance-twirl', 'goat', 'libby'), ('cows', 'parkour')
METRICS = ('lpips', 'psnr', 'tof')


def run(module: str, *words: object) -> float:
    """Run a module with one thread, and return its CPU minutes, including the data loader workers."""
    before = sum(os.times()[2:4])
    subprocess.run(
        [sys.executable, '-m', module, *map(str, words)], check=True, env=os.environ | {'OMP_NUM_THREADS': '1'}
    )
    return (sum(os.times()[2:4]) - before) / 60


def prepare(davis: Path) -> None:
    """Write the training videos and their dataset, and central 256x192 crops of the halved held-out clips."""
    Path('videos').mkdir()
    for clip in sorted(davis.iterdir()):
        if clip.name not in VALIDATION + LONG:
            flags = ['-v', 'error', '-i', f'{clip}/%05d.jpg', '-crf', '10', '-preset', 'ultrafast']
            subprocess.run([imageio_ffmpeg.get_ffmpeg_exe(), *flags, f'videos/{clip.name}.mp4'], check=True)
            continue
        name, frames = ('long', slice(100)) if clip.name in LONG else ('validation', slice(20, 29))
        (folder := Path(name, clip.name)).mkdir(parents=True)
        for file in sorted(clip.glob('*.jpg'))[frames]:
            halved = cv2.resize(cv2.imread(str(file)), (427, 240), interpolation=cv2.INTER_AREA)
            cv2.imwrite(f'{folder}/{file.stem}.png', halved[24:216, 85:341])
    run('dlvr_plugin.cli', 'data', 'prepare', 'videos', 'videos.lmdb', '--downscale', 2)


def generate_and_train(args: argparse.Namespace) -> dict[str, object]:
    """Generate the option files and train, unless that is done. Return the size and the time of the run."""
    if (record := Path(args.name, 'run.json')).exists():
        return json.loads(record.read_text())
    if not record.parent.exists():
        flags = ['--gt', 'videos.lmdb', '--finetune', args.model, '--degradation', 'BI']
        budget = ['--method', args.method, '--hours', args.hours] if args.method else []
        run('dlvr_plugin.cli', 'options', 'new', args.name, *flags, *budget)
    if not args.method:
        return {'iterations': 0, 'batch': 0, 'minutes': 0}
    opt = yaml.safe_load((file := next(record.parent.glob('1_*.yml'))).read_bytes())
    weights = ['--force_yml', f'val:metrics:lpips:weights={args.lpips_weights}'] if args.lpips_weights else []
    size = {'iterations': opt['train']['total_iter'], 'batch': opt['datasets']['train']['batch_size_per_gpu']}
    record.write_text(json.dumps(result := {**size, 'minutes': round(run('basicsr.train', '-opt', file, *weights), 1)}))
    return result


def score(args: argparse.Namespace, clips: str) -> dict[str, float]:
    """Restore whole clips with the generated test file, and return the mean scores."""
    name = f'{args.name}_{clips}'
    changes = [f'name={name}', f'datasets:test:dataroot_gt={clips}', 'datasets:test:clips=~', 'val:metrics=~']
    if not args.method:
        start = yaml.safe_load(next(Path(args.name).glob('1_*.yml')).read_bytes())['path']
        changes += [f'path:{key}={start[key] or "~"}' for key in ('pretrain_network_g', 'param_key_g')]
    run('basicsr.test', '-opt', f'{args.name}/2_test.yml', '--force_yml', *changes)
    flags = [
        '--results',
        f'model=results/{name}/visualization/{args.name}',
        '--out',
        out := Path(f'results/{name}/scores'),
    ]
    flags += ['--lpips-weights', args.lpips_weights] if args.lpips_weights else []
    run('dlvr_plugin.cli', 'evaluate', '--gt', clips, '--match', 'order', '--jobs', 1, '--metrics', *METRICS, *flags)
    means = json.loads((out / 'metrics.json').read_text())['methods']['model']['mean']
    return {metric: round(means[metric], 4) for metric in METRICS}


if __name__ == '__main__':
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('davis', type=Path, help="folder with the 20 clips of DAVIS 2016's validation split, at 480p")
    parser.add_argument('name', help='folder for the option files; existing files are used, so that you can vary them')
    parser.add_argument('--model', default='basicvsr-reds', help='default: %(default)s')
    parser.add_argument('--method', choices=['learned-loss', 'paper'])
    parser.add_argument('--hours', type=float, default=0.15, help='default: %(default)s')
    parser.add_argument(
        '--long', action='store_true', help='score two clips of 100 frames instead of the validation set'
    )
    parser.add_argument('--lpips-weights', metavar='FILE', help='AlexNet weights (default: download)')
    args = parser.parse_args()
    if not Path('videos.lmdb').exists():
        prepare(args.davis)
    clips = 'long' if args.long else 'validation'
    row = {'set': clips, 'run': args.name, **generate_and_train(args), **score(args, clips)}
    with open('short_finetuning.csv', 'a', newline='') as table:
        csv.writer(table, lineterminator='\n').writerows([row.values()] if table.tell() else [row, row.values()])
