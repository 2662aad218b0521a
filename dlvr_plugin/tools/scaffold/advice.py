"""Applies the findings of docs/learned_loss.md to fine-tuning: suitable defaults, and warnings about harmful ones."""

import math
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from dlvr_plugin.archs import STRCNN, NetworkSpec
from dlvr_plugin.core.choices import AnyDegradationType, RealisticPreset
from dlvr_plugin.runs.checks.starting_point import is_gan_model
from dlvr_plugin.runs.inference.loading import LoadedGenerator
from dlvr_plugin.tools.engine.bundled_models import bundled_models
from dlvr_plugin.tools.scaffold.dataset_sections import Clips
from dlvr_plugin.weights.model_zoo import EDVR_FOLDER, FINETUNED_FOLDER, OVD_FOLDER

GAN_LR = '4e-5'
"""The learning rate at which a clean GAN model gained grain, but no mosaic."""
LOSS_ITERS = 3000
"""The recommended length of a run with the learned loss."""
_FEWEST_ITERS = 500  # the shortest runs in the results
_FEWEST_BASICVSR_ITERS = 200  # its reconstruction layers adapt to the learned loss sooner
_INPUTS_BY_NAME: dict[str, tuple[AnyDegradationType, RealisticPreset]] = {
    'realesr': ('realistic', 'real_esrgan'),
    'realbasicvsr': ('realistic', 'real_basicvsr'),
    '(basic|icon)vsr.*vimeo90k_bd': ('BD_centered', 'real_esrgan'),
    '((basic|icon)vsr.*(reds4|vimeo90k_bi)|edvr_._x4_sr_|edsr_.x._f)': ('BI', 'real_esrgan'),
}


def known_degradation(weights: Path) -> tuple[AnyDegradationType, RealisticPreset] | None:
    """Return the degradation and preset that suit a model with a known file name, or None for other models."""
    if weights in bundled_models().values():
        return 'realistic', 'web'
    if weights.parent in (FINETUNED_FOLDER, EDVR_FOLDER):
        return 'BI', 'real_esrgan'
    if weights.parent == OVD_FOLDER:
        return 'motion_blur', 'real_esrgan'
    return next((each for pattern, each in _INPUTS_BY_NAME.items() if re.match(pattern, weights.name.lower())), None)


def has_separate_recurrence(spec: NetworkSpec) -> bool:
    """Return True for a network like BasicVSR, whose reconstruction layers do not feed back into its recurrence."""
    return spec.is_recurrent and spec.step is None and bool(spec.reconstruction)


def is_stateless_ovd(generator: LoadedGenerator) -> bool:
    """Return True for ``ovd-s-pixel`` and models derived from it, which were trained with their blending disabled."""
    beta = generator.net.state_dict().get('dtb.beta') if isinstance(generator.net, STRCNN) else None
    return beta is not None and math.isclose(float(beta), 1, abs_tol=1e-4)


def find_risks(opt: Mapping[str, Any], clips: Clips, weights: Path, generator: LoadedGenerator) -> Iterator[str]:
    """Yield a warning for each setting of a generated training file that made the images worse in our experiments."""
    train, network = opt['train'], opt['network_g']['type']
    if is_gan_model(weights):
        lower = f' Lower train.optim_g.lr to {GAN_LR}.' * (train['optim_g']['lr'] > float(GAN_LR))
        yield (
            f'{weights.name} appears to be a GAN model. If its results already look clean, keep it: the learned loss '
            f'added grain to such a model at the rate {GAN_LR}, and a mosaic at 4e-4 (docs/learned_loss.md).{lower}'
        )
    known, chosen = known_degradation(weights), clips.degradation_at(opt['scale'])
    if known and known[0] == 'realistic' != chosen and clips.lq is None:
        yield (
            f'{weights.name} removes noise and compression, which the degradation {chosen} does not contain. For real '
            'footage, pass --degradation realistic.'
        )
    elif known and chosen not in (known[0], 'realistic') and clips.lq is None:
        yield f'{weights.name} was trained on {known[0]}, so part of any gain will come from adapting to {chosen}.'
    if chosen == 'motion_blur' and clips.lq is None and is_stateless_ovd(generator):
        yield (
            'Averaged frames resemble real blur only if the clips have a high frame rate, and other blur can make the '
            'model worse (docs/results_appendix.md). If you have blurred frames, pass them with --lq.'
        )
    if (spec := generator.spec) and spec.is_recurrent and network != 'BasicVSRHead' and 'freeze_g' not in train:
        can_freeze = has_separate_recurrence(spec)
        fix = 'Pass --method to train only the reconstruction layers' if can_freeze else 'Test a long clip'
        yield (
            f'This run trains the recurrent layers of {network}. With BasicVSR, short runs of this kind looked worse '
            f'than the original weights, and short samples made long clips diverge (docs/learned_loss.md). {fix}.'
        )
    adapts_quickly = network in ('BasicVSR', 'BasicVSRHead') and 'network_t' not in opt
    fewest = _FEWEST_BASICVSR_ITERS if adapts_quickly else _FEWEST_ITERS
    if (iters := train['total_iter'] - train.get('init_t_iters', 0)) < fewest:
        yield (
            f'The generator is trained for only {iters} iterations. With fewer than {fewest}, expect little '
            'change or a blocky texture. Increase --hours.'
        )
    elif iters < LOSS_ITERS and 'network_t' not in opt and not adapts_quickly:
        yield f'The run has {iters} of the recommended {LOSS_ITERS} iterations. If it looks blocky, increase --hours.'
