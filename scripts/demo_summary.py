"""Print a summary of the demo run: output files, losses, metrics and suggested next steps."""

import sys
import textwrap
from pathlib import Path

import numpy as np

from dlvr_plugin.evaluation.evaluation_file import read_evaluation
from dlvr_plugin.tools.report.tradeoff import list_findings, parse_pair
from dlvr_plugin.tools.report.training_log import read_scalars

EVALUATION = Path('results/demo_textures')
RUNS = {'demo_1_pretrain': 'pretrain', 'demo_2_finetune_paper': 'paper method', 'demo_2_finetune_loss': 'learned loss'}


def first_and_last(run: str) -> dict[str, tuple[float, float]]:
    """Return the initial and final value of each loss in a training run.

    The values are averaged over the first three and the last three log entries.
    """
    values = {}
    for tag, series in read_scalars(Path('tb_logger') / run).items():
        name = tag.rsplit('/', 1)[-1]
        if name.startswith('l_'):
            values[name] = (float(np.mean(series.values[:3])), float(np.mean(series.values[-3:])))
    return values


def main(*pairs: str) -> int:
    """Print the demo summary, including a comparison of the two evaluated models of each pair."""
    lines = ['', '== Done. Output files', '']
    for label, path in (
        ('demo datasets', 'datasets/demo'),
        ('training samples', 'results/demo_samples.png'),
        ('pretrained EDVR', 'experiments/demo_1_pretrain/models/net_g_latest.pth'),
        ('with the paper method', 'experiments/demo_2_finetune_paper/models/net_g_latest.pth'),
        ('with the learned loss', 'experiments/demo_2_finetune_loss/models/net_g_latest.pth'),
        ('restored frames', 'results/demo_3_test_*/visualization/textures'),
        ('restored video', 'results/demo_restored.mp4'),
        ('per-frame metrics', f'{EVALUATION}/metrics.csv'),
        ('comparison images', 'results/demo_fur.png, demo_grass.png and demo_gravel.png'),
        ('HTML report', f'{EVALUATION}/report/index.html'),
    ):
        lines.append(f'  {label:28}{path}')
    lines += ['', f'  {"losses":40}{"at start":>12}{"at end":>12}']
    for run, title in RUNS.items():
        for name, (first, last) in sorted(first_and_last(run).items()):
            lines.append(f'  {title + ": " + name:40}{first:12.3e}{last:12.3e}')
    lines.append('  (The learned losses may not decrease, because T keeps changing its feature space.)')
    evaluation = read_evaluation(EVALUATION)
    for finding in list_findings(evaluation, [parse_pair(pair, evaluation) for pair in pairs]):
        lines += ['', *textwrap.wrap(finding, 110, initial_indent='  ', subsequent_indent='  ')]
    if 'lpips' not in evaluation['metrics']:
        lines += [
            '',
            '  No perceptual metric was available. Compare the images in results/demo_gravel.png, or pass',
            '  --lpips-weights FILE. A lower PSNR is expected, because the method trades it for sharper detail.',
        ]
    lines += [
        '',
        '  Next:',
        '    tensorboard --logdir tb_logger    view the training curves',
        '    docs/tutorial.md                  run these steps yourself, and export the model',
        '    docs/mix.md                       add the loss to another model or trainer',
        '    docs/data.md                      train on your own clips',
        "    docs/train.md                     run the paper's recipe, or a shorter one",
        '',
    ]
    print('\n'.join(lines))
    return 0


if __name__ == '__main__':
    sys.exit(main(*sys.argv[1:]))
