"""Generates option files that fine-tune a pretrained network with the discriminative-space loss."""

import json
import math
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

import yaml

from dlvr_plugin.archs import NetworkSpec
from dlvr_plugin.clips.clip_store import ClipStore
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.inference.loading import LoadedGenerator
from dlvr_plugin.training.scaffold.dataset_sections import quoted_path
from dlvr_plugin.training.scaffold.option_files import Clips, fill_in, fill_in_for_images, values_of_clips
from dlvr_plugin.weights.checkpoint import key_to_restore_with, read_checkpoint

FILES = ('1_discriminative_space.yml', '2_test.yml')
_FRAMES_OF_IMAGES, _FRAMES_OF_CLIPS = 3, 7  # frames per sample; T also needs the neighboring frames


class Length(NamedTuple):
    """The length of a fine-tuning run.

    Attributes:
        alone: Number of iterations that train only the loss network T.
        together: Number of iterations that train both T and the generator.
        time: The estimated duration, for a comment in the option file.
    """

    alone: int = 750
    together: int = 700
    time: str = ''


def make_finetuning(
    clips: Clips,
    weights: Path,
    generator: LoadedGenerator,
    *,
    imports: Sequence[str] = (),
    length: Length | None = None,
) -> dict[Path, str]:
    """Return the contents of two commented option files, one for fine-tuning and one for testing.

    Args:
        clips: The training data.
        weights: The path of the pretrained checkpoint.
        generator: The network loaded from that checkpoint.
        imports: Modules that register the class of the network.
        length: The number of iterations.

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
    length, scale = length or Length(), spec.scale or 1
    step = math.lcm(16, scale * spec.multiple)
    smallest = max(32, scale * spec.padded(1))
    network = yaml.safe_dump({'network_g': generator.description['network']}, sort_keys=False, allow_unicode=True)
    values = {
        **values_of_clips(clips, scale, step=step, smallest=-(-smallest // step) * step),
        **_values_of(spec),
        'imports': f'imports: {json.dumps(list(imports))}\n' if imports else '',
        'network_g': network,
        'weights': quoted_path(weights),
        'param_key': key_to_restore_with(read_checkpoint(weights), weights) or '~',
        'alone': str(length.alone),
        'together': str(length.together),
        'total': str(length.alone + length.together),
        'time': length.time,
        'save_every': str(max((length.alone + length.together) // 5, 1)),
        'average': '  param_key_g: params_ema\n',
        'trained': f'{clips.name}_1_discriminative_space',
        'test': '2_test',
    }
    if has_images:  # the loss needs no phase in which only T is trained
        values['together'] = values['total']
    first = fill_in_for_images(FILES[0], values) if has_images else fill_in('finetune.yml', values)
    return {
        clips.folder / FILES[0]: first,
        clips.folder / FILES[1]: fill_in('3_test.yml', values),
    }


def _values_of(spec: NetworkSpec) -> dict[str, str]:
    """Return the template variables that depend on the network: the BasicSR model type and the frame counts."""
    model, frames, test_frames = 'VideoBaseModel', spec.num_frame, spec.num_frame
    if spec.takes == 'frame':
        model, frames, test_frames = 'SRModel', _FRAMES_OF_IMAGES, 1
    elif spec.takes == 'clip':
        model, frames, test_frames = 'VideoRecurrentModel', max(_FRAMES_OF_CLIPS, spec.min_frames), -1
    return {'host_model': model, 'num_frame': str(frames), 'test_frames': str(test_frames), 'padding': 'replicate'}
