"""Generates option files that fine-tune a pretrained network, and warns about harmful settings."""

import json
import math
import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import yaml

from dlvr_plugin.archs import STRCNN, NetworkSpec
from dlvr_plugin.core.choices import AnyDegradationType, RealisticPreset
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.data.clips.clip_store import ClipStore
from dlvr_plugin.runs.checks.starting_point import is_gan_model
from dlvr_plugin.runs.inference.loading import LoadedGenerator
from dlvr_plugin.tools.engine.bundled_models import bundled_models
from dlvr_plugin.tools.scaffold.dataset_sections import VALIDATION_FRAMES, Clips, quoted_path, values_of_clips
from dlvr_plugin.tools.scaffold.option_files import fill_in, fill_in_for_images, fill_in_learned_loss
from dlvr_plugin.weights.checkpoint import key_to_restore_with, read_checkpoint, with_free_center
from dlvr_plugin.weights.foreign_names import with_basicsr_names
from dlvr_plugin.weights.model_zoo import EDVR_FOLDER, FINETUNED_FOLDER, OVD_FOLDER, portable_path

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
FILES = ('1_discriminative_space.yml', '2_test.yml')
_DEBLURRING_RECIPE = (
    '\n    recipe: backbone  # rated more natural on blur (docs/results_appendix.md)\n    excess_weight: 20'
)
_FROZEN = '  freeze_g: all_but_reconstruction  # a recurrence that is trained on short samples can diverge\n'
_FROZEN_STATE = '  freeze_g: [dtb, decoder.f]  # the pretraining does not use the recurrent state\n'
_STATELESS_LR = '1e-5'  # as in options/published/train_OVD_S_learned.yml
_FRAMES_OF_IMAGES, _FRAMES_OF_CLIPS = 3, 7  # frames per sample; T also needs the neighboring frames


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
        yield (
            f'{weights.name} appears to be a GAN model. If its results already look clean, keep it: the learned loss '
            f'added grain to such a model at the rate {GAN_LR}, and a mosaic at 4e-4 (docs/learned_loss.md).'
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
        yield (
            f'This run trains the recurrent layers of {network}. With BasicVSR, short runs of this kind looked worse '
            'than the original weights, and short samples made long clips diverge (docs/learned_loss.md). Test a long '
            'clip.'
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


class Length(NamedTuple):
    """The length and the sample size of a fine-tuning run.

    Attributes:
        alone: Number of iterations that train only the loss network T.
        together: Number of iterations that train both T and the generator.
        time: The estimated duration, for a comment in the option file.
        validations: Number of validation runs.
        val_frames: Maximum number of validation frames per clip.
        batch_size: Batch size per GPU.
        num_frame: Number of frames per sample for a whole-clip network.
        num_gpu: The value of ``num_gpu`` in the training file.
        precision: The ``amp`` line of the ``train`` section, or an empty string.
    """

    alone: int = 750
    together: int = 700
    time: str = ''
    validations: int = 5
    val_frames: int = VALIDATION_FRAMES
    batch_size: int = 4
    num_frame: int = _FRAMES_OF_CLIPS
    num_gpu: str = 'auto'
    precision: str = ''


def make_finetuning(
    clips: Clips,
    weights: Path,
    generator: LoadedGenerator,
    *,
    imports: Sequence[str] = (),
    length: Length | None = None,
) -> dict[Path, str]:
    """Return the contents of two commented option files, one for fine-tuning and one for testing.

    ``generator`` is the network loaded from the checkpoint ``weights``, and ``imports`` register its class.

    Raises:
        InvalidValueError: The network has no ``ArchSpec`` or does not match the data, or the run name is invalid.
        DataError: The clips are unusable.
    """
    spec = generator.spec
    if spec is None:
        raise InvalidValueError(
            f'{weights}: {type(generator.net).__name__} does not declare its input format. Add an ArchSpec to the '
            'class, as described in docs/own_code.md.'
        )
    has_images = ClipStore(clips.gt).has_single_images
    if has_images and spec.takes != 'frame':
        raise InvalidValueError(
            f'{clips.gt} contains single images, but {weights} is a checkpoint of a video network. Use video clips or '
            'a single-image network. If the images are the frames of one clip, pass their parent folder.'
        )
    uses_loss = clips.method == 'learned-loss'
    length, scale = length or (Length(0, LOSS_ITERS) if uses_loss else Length()), spec.scale or 1
    total, first = length.alone + length.together, '1_learned_loss.yml' if uses_loss else FILES[0]
    step = math.lcm(16, scale * spec.multiple)
    smallest = -(-max(32, scale * spec.padded(1)) // step) * step
    network = with_free_center(generator.description['network'])
    if is_frozen := has_separate_recurrence(spec):  # the checkpoint contains all subnetworks
        network = {key: value for key, value in network.items() if key not in ('spynet_path', 'edvr_path')}
    content = read_checkpoint(weights)
    content = with_basicsr_names(content, generator.net.state_dict()) or content
    samples = _values_of(spec, length.num_frame, uses_loss=uses_loss or has_images)
    num_frame, is_stateless = int(samples['num_frame']), is_stateless_ovd(generator)
    values = {
        **values_of_clips(
            clips, scale, step=step, smallest=smallest, num_frame=num_frame, val_frames=length.val_frames
        ),
        **samples,
        'batch_size': str(length.batch_size),
        'num_gpu': length.num_gpu,
        'precision': length.precision,
        'tuning_lr': _STATELESS_LR if is_stateless else _choose_lr(clips, weights, network['type']),
        'recipe': _DEBLURRING_RECIPE * (uses_loss and _is_deblurring(clips, network, scale)),
        'frozen': _FROZEN * is_frozen + _FROZEN_STATE * is_stateless,
        'imports': f'imports: {json.dumps(list(imports))}\n' if imports else '',
        'network_g': yaml.safe_dump({'network_g': network}, sort_keys=False, allow_unicode=True),
        'weights': quoted_path(portable_path(weights)),
        'param_key': key_to_restore_with(content, weights) or '~',
        'alone': str(length.alone),
        'together': str(length.together),
        'total': str(total),
        'time': length.time,
        'save_every': str(max(total // 5, 1)),
        'val_freq': str(max(total // length.validations, 1)),
        'average': '  param_key_g: params_ema\n',
        'trained': f'{clips.name}_{Path(first).stem}',
        'test': '2_test',
    }
    if uses_loss or has_images:  # the loss needs no phase in which only T is trained
        fill = fill_in_learned_loss if uses_loss else fill_in_for_images
        text = fill(first, {**values, 'together': str(total)})
    else:
        text = fill_in('finetune.yml', values)
    return {clips.folder / first: text, clips.folder / FILES[1]: fill_in('3_test.yml', values)}


def _is_deblurring(clips: Clips, network: Mapping[str, Any], scale: int) -> bool:
    """Return True if the input is blurred. Stored pairs do not record this, so the architecture decides for them."""
    if clips.lq is None or clips.degradation is not None:
        return clips.degradation_at(scale) == 'motion_blur'
    return scale == 1 and (network['type'] in ('STRCNN', 'STFAN', 'DBN', 'DMPHN') or bool(network.get('hr_in')))


def _choose_lr(clips: Clips, weights: Path, arch: str) -> str:
    """Return the generator's learning rate in the closest experiment of scripts/benchmarks/quality."""
    if is_gan_model(weights) or arch == 'RealBasicVSR':
        return GAN_LR
    return '4e-4' if clips.method == 'learned-loss' and arch in ('BasicVSR', 'BasicVSRHead') else '1e-4'


def _values_of(spec: NetworkSpec, clip_frames: int, *, uses_loss: bool) -> dict[str, str]:
    """Return the template variables that depend on the network: the BasicSR model type and the frame counts."""
    model = 'EDVRModel' if spec.arch == 'EDVR' else 'VideoBaseModel'
    frames = test_frames = spec.num_frame or 1
    if spec.takes == 'frame':
        model, frames = 'SRModel', 1 if uses_loss else _FRAMES_OF_IMAGES
    elif spec.takes == 'clip':
        model, frames, test_frames = 'VideoRecurrentModel', max(clip_frames, spec.min_frames), -1
    return {
        'host_model': model,
        'num_frame': str(frames),
        'gt_frames': 'all' if spec.gives == 'clip' else 'middle',
        'test_frames': str(test_frames),
        'padding': 'replicate',
    }
