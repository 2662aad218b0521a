"""Test the paper's losses with a frozen T on whole clips, as scripts/benchmarks/quality/whole_clips.py does.

The command trains two runs of paper_losses.yml: the recommended settings, and a lower pixel weight. It compares them
with the starting model, with the included learned model, and with a blend of the second run that has the PSNR of the
first. It writes to results/benchmark/whole_clips*/mixing. Run it again to resume, or to count new answers of raters.
"""

import argparse
import sys
from dataclasses import replace

from paper_losses import EXPERIMENTS, result_of, train

from dlvr_plugin.basicsr_integration import apply_patches
from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.weights.model_zoo import resolve_weights

# isort: split
from downloads import fetch_weights  # paper_losses has added their folder to the path
from fine_tuning import Model
from tasks import BLENDED
from whole_clips import TASK, WholeClips, fetch_clips, parse_flags
from whole_clips_edvr import WholeNetworks

# The names of the starting model and of the learned model, as in the tables of whole clips.
_ROWS = {'edvr': ('edvr-s-pixel', 'edvr-s-learned'), 'basicvsr': ('Official weights', 'basicvsr-learned')}
_PREFIXES = {'edvr': 'EDVR', 'basicvsr': 'BasicVSR'}


def models_of(generator: str) -> list[Model]:
    """Return the rows of a generator's table. The last one is rated against the others."""
    (start, learned), mixed = _ROWS[generator], result_of(f'mixed_{generator}')
    strong = Model(f'{_PREFIXES[generator]} with pixel weight 10', result_of(f'mixed_{generator}_weight_10'))
    return [
        Model(start, TASK.weights if generator == 'basicvsr' else resolve_weights(start)),
        Model(learned, resolve_weights(learned)),
        strong,
        strong._replace(method=strong.method + BLENDED, psnr_of=mixed),
        Model(f'Mixed {_PREFIXES[generator]}', mixed),
    ]


def comparison_of(generator: str, args: argparse.Namespace) -> WholeClips:
    """Return a comparison that shares its frames and scores with the generator's table of whole clips."""
    if generator == 'basicvsr':
        comparison = WholeClips(TASK, args)
    else:
        comparison = WholeNetworks(replace(TASK, name='whole_clips_edvr', cached=None), args)
    comparison.out = comparison.root / 'mixing'
    return comparison


def run(args: argparse.Namespace) -> None:
    """Train both runs of a generator, and write the results."""
    apply_patches()
    fetch_clips(args.mirror)
    if args.generator == 'basicvsr':
        fetch_weights(TASK.weights, args.mirror)
    for name in (each for each in EXPERIMENTS if each.startswith(f'mixed_{args.generator}')):
        train(name, args)
    comparison_of(args.generator, args).report(models_of(args.generator))


if __name__ == '__main__':
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('generator', choices=_ROWS)
    sys.exit(exit_code_of(lambda: run(parse_flags(parser))))
