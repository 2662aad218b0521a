"""Reports wrong arguments and losses under BasicSR's scripts, in the runs that the option check does not stop."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from copy import deepcopy
from typing import Any, get_origin

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import InvalidValueError, UserError
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.core.names import nearest
from dlvr_plugin.core.registries import LOSS_REGISTRY, is_of_plugin
from dlvr_plugin.options.capabilities import capabilities_of
from dlvr_plugin.options.sections import section_of
from dlvr_plugin.options.yaml_reader import dotted, sections_in, typed_sections
from dlvr_plugin.runs.checks.loss_options import find_loop_arguments
from dlvr_plugin.runs.checks.option_values import find_training_set
from dlvr_plugin.weights.held_losses import modules_of


def check_training_file(opt: Mapping[str, Any]) -> None:
    """Raise InvalidValueError if the options cannot be used for training."""
    if not opt.get('train'):
        raise InvalidValueError(f'{opt["name"]} has no train section. Run a test file with python -m basicsr.test.')


def warn_of_wrong_arguments(opt: Mapping[str, Any]) -> None:
    """Log a warning for a training file in a test that the option check does not cover."""
    for problem in find_training_set(opt, is_train=opt['is_train']):
        get_logger().warning(f'{dotted(problem.key)}: {problem.message}')


# Reports unknown and misplaced loss options if the script or the model is custom code.
# Forks may build losses in their own way, so an option is only blamed after it has failed or has had no effect.


@contextmanager
def explaining_loss_options(opt: Mapping[str, Any]) -> Iterator[None]:
    """Context manager that turns a failure to build a loss into an error that names the option."""
    train = deepcopy(opt.get('train') or {})  # models remove keys while they build
    try:
        yield
    except (TypeError, KeyError, AttributeError) as error:
        if not isinstance(error, UserError) and (problem := next(_find_causes(train, str(error)), None)):
            raise InvalidValueError(problem) from error
        raise


def _find_causes(train: Mapping[str, Any], error: str) -> Iterator[str]:
    for key, section in sections_in(train, 'train'):
        if (name := section['type']) in LOSS_REGISTRY:
            known = section_of(LOSS_REGISTRY.get(name))
            for each in section:
                if each not in ('type', *known.options) and f"argument '{each}'" in error:
                    yield f'{key}.{each}: {known.describe_unknown(each, section)}'
        elif key.endswith('_opt') and name in error:
            names = sorted(LOSS_REGISTRY.keys())
            yield f'{key}.type must be one of {", ".join(names)}, got {name!r}.{nearest(name, names)}'
    for key in ('pixel_opt', 'perceptual_opt', 'gan_opt'):
        if (value := train.get(key)) and not (isinstance(value, Mapping) and value.get('type')):
            yield f'train.{key} must be a section with a type, such as {{type: L1Loss}}, got {value!r:.100}.'


def reject_misplaced_losses(opt: Mapping[str, Any], model: Any) -> None:
    """Raise InvalidValueError if one of the plugin's losses is certain to be ignored, or to fail in its section.

    Only known code is certain never to build a loss later. ``loss_use`` reports the other unused losses.
    """
    if problem := next(find_loop_arguments(opt), None):
        raise InvalidValueError(f'{dotted(problem.key)} {problem.message}')
    name, is_known = opt['model_type'], capabilities_of(opt).has_safeguards and is_known_code(model)
    built = {type(each) for _, each in modules_of(model)}
    for path, section in typed_sections(opt):
        if section['type'] not in LOSS_REGISTRY or not is_of_plugin(loss := LOSS_REGISTRY.get(section['type'])):
            continue
        key = dotted(path)
        if is_known and loss not in built:
            raise InvalidValueError(
                f'{key}: {name} does not use this {loss.__name__}. Move it to train.pixel_opt or train.perceptual_opt.'
            )
        # Without this check, the error would come after init_t_iters iterations.
        if key == 'train.pixel_opt' and get_origin(loss.forward.__annotations__.get('return')) is tuple:
            raise InvalidValueError(
                f'{key}: {loss.__name__} returns two values. Move it to train.perceptual_opt, or into a CombinedLoss.'
            )
    used = getattr(getattr(model, 'options', None), 'section', None)
    for key, wanted in (('discriminative_opt', 'DiscriminativeSpaceModel'), ('adversarial_opt', 'AdversarialModel')):
        if key in opt or (key in opt['train'] and key != used):
            advice = f'It belongs in the train section of model_type: {wanted}.'
            if is_known:
                raise InvalidValueError(f'{key} has no effect. {advice}')
            section = opt.get(key) or opt['train'].get(key)
            if not (isinstance(section, Mapping) and 'type' in section):  # only a custom model's section has a type
                get_logger().warning(f'dlvr_plugin does not apply {key} to {name}. {advice}')
