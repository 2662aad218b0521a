"""Finds the losses that a model holds, and saves and restores their states and settings."""

import logging
import re
from collections import deque
from collections.abc import Container, Iterable, Iterator, Mapping
from contextlib import suppress
from functools import partial
from pathlib import Path
from types import FunctionType, MethodType, ModuleType
from typing import Any
from weakref import WeakKeyDictionary

from torch import Tensor, nn
from torch.optim import Optimizer
from torch.utils.data import DataLoader, Dataset

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.core.filesystem.regular_files import hash_file
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.core.mistakes import is_allowed, report
from dlvr_plugin.core.system import is_out_of_memory
from dlvr_plugin.core.typed_values import as_yaml
from dlvr_plugin.stored.options import WHERE_TO_FIND_T
from dlvr_plugin.stored.states import UNKNOWN_SETTINGS, upgrade_loss_settings

LOSS_OPTIONS = {
    'cri_pix': 'pixel_opt',
    'cri_perceptual': 'perceptual_opt',
    'perceptual_loss': 'perceptual_opt',  # models with a loss network use cri_perceptual for T
    'cri_gan': 'gan_opt',
}
"""The key in ``train`` for each attribute in which a model stores a loss."""
_CONFIGURED: WeakKeyDictionary[nn.Module, str | None] = WeakKeyDictionary()  # each recipe before a state was loaded
_OF_PYTORCH = r'\(s\) in (loading )?state_dict'  # the heading of its error, and the lists of tensor names
# These hold no losses, and some of them refer to most of the process.
_LEAVES = (str, bytes, int, float, type, ModuleType, Tensor, Optimizer, Dataset, DataLoader, logging.Logger)
_DIGEST, _PATH = 'frozen_t', 'frozen_path'


def modules_of(model: Any) -> Iterator[tuple[str, nn.Module]]:
    """Yield each module that a model holds at any depth, with its shortest path, such as ``losses.learned``."""
    queue, seen = deque([('', model)]), {id(model)}
    while queue:
        path, holder = queue.popleft()
        for name, value in _parts_of(holder):
            if id(value) not in seen and not isinstance(value, _LEAVES):
                seen.add(id(value))
                queue.append((f'{path}{name}.', value))
                if isinstance(value, nn.Module):
                    yield f'{path}{name}', value


def _parts_of(holder: Any) -> Iterable[tuple[Any, Any]]:
    # Another thread, such as TensorBoard's writer, may change a container. Its copy is made in one atomic step.
    if isinstance(holder, Mapping):
        return dict(holder).items()
    if isinstance(holder, (list, tuple, deque)):
        return enumerate(list(holder))
    if isinstance(holder, partial):
        return [('func', holder.func), *enumerate(holder.args), *holder.keywords.items()]
    if isinstance(holder, MethodType):
        return [('self', holder.__self__)]
    if isinstance(holder, FunctionType):
        cells = []
        for name, cell in zip(holder.__code__.co_freevars, holder.__closure__ or (), strict=True):
            with suppress(ValueError):  # the variable has no value yet
                cells.append((name, cell.cell_contents))
        return cells
    children = holder.named_children() if isinstance(holder, nn.Module) else ()
    return [*children, *dict(getattr(holder, '__dict__', {})).items()]


def learned_losses_of(model: Any) -> dict[str, Any]:
    """Return the model's self-training losses by path. The path of a direct attribute is its name."""
    return {path: each for path, each in modules_of(model) if getattr(type(each), 'trains_itself', False)}


def loss_states_of(model: Any) -> dict[str, dict[str, Tensor]]:
    """Return the ``losses`` entry of a training state."""
    return {path: loss.state_dict() for path, loss in learned_losses_of(model).items()}


def losses_of_rank(state: Path, rank: int) -> Path:
    """Return the file beside a training state in which a process saves the loss networks that it trains alone."""
    return state.with_suffix(f'.rank{rank}')


def restore_losses(model: Any, states: Mapping[str, Any], *, skipped: Container[str] = ()) -> dict[str, Any]:
    """Load the ``losses`` entry of a training state. A loss may have moved, and a new loss keeps its new T.

    Returns:
        The states whose losses a custom model may still build. The losses at the paths in ``skipped`` are ignored.

    Raises:
        CheckpointError: If no loss can load one of the saved loss networks.
    """
    losses = {path: each for path, each in learned_losses_of(model).items() if path not in skipped}
    unused, causes = dict(states), dict[str, str]()
    for loss in losses.values():
        _CONFIGURED.setdefault(loss, getattr(loss, 'recipe', None))
    # Equal losses that have all moved are matched in their order.
    pairs = [(path, saved) for path in losses for saved in states]
    if losses.keys() <= states.keys() or states.keys() <= losses.keys():
        pairs.sort(key=lambda pair: pair[0] != pair[1])
    # A loss without a chosen recipe adopts any other, so it must not take the state of a loss with that recipe.
    pairs.sort(key=lambda pair: _kind_of(losses[pair[0]].state_dict()) != _kind_of(states[pair[1]]))
    for path, saved in pairs:
        if path in losses and saved in unused:
            if (cause := _try_to_load(losses[path], states[saved])) is None:
                del losses[path], unused[saved]
            else:
                causes.setdefault(saved, f'It does not match {option_of(path)}. {cause}'.strip())
    if unused and _freezes_saved_t(model):
        unused = {}
    if not (losses or is_known_code(type(model)) or is_allowed(options_of(model), 'new_loss_network')):
        return unused
    for saved in unused:
        _reject_unused_t(model, saved, causes.get(saved))
    for path in losses:
        get_logger().warning(f'The training state has no T for {option_of(path)}, so its loss network T restarts.')
    return {}


def _kind_of(state: Mapping[str, Tensor]) -> dict[str, Any]:
    """Return the parts of a loss's state that its class and its recipe determine."""
    tensors = {name: each for name, each in state.items() if isinstance(each, Tensor)}
    return {name: each.tolist() if name == 'recipe_name' else each.shape for name, each in tensors.items()}


def _try_to_load(loss: nn.Module, state: Mapping[str, Tensor]) -> str | None:
    """Return None if a self-training loss has loaded a state. Otherwise, it is unchanged, and the cause is returned."""
    try:
        loss.load_state_dict(state)
    except RuntimeError as error:
        if is_out_of_memory(error):
            raise
        lines = [each.strip() for each in str(error).splitlines() if not re.search(_OF_PYTORCH, each)]
        return re.split(r'(?<=\.) ', ' '.join(lines))[0]  # the advice that follows is for Python code
    return None


def options_of(model: Any) -> Mapping[str, Any]:
    """Return a model's options. A fork's model may have none."""
    return found if isinstance(found := getattr(model, 'opt', None), Mapping) else {}


def _freezes_saved_t(model: Any) -> bool:
    """Return True if a loss has loaded its frozen T from the training state that the run resumes from."""
    digests = {getattr(each, 'frozen_digest', None) for _, each in _holders(model)} - {None}
    file = (options_of(model).get('path') or {}).get('resume_state')
    return bool(digests and file and Path(file).is_file() and hash_file(Path(file)) in digests)


def _reject_unused_t(model: Any, saved: str, cause: str | None) -> None:
    message = (
        f'No loss can load the trained loss network T that the training state has for {option_of(saved)}. '
        f'{cause or "That loss was removed, or no longer trains its T."} To keep this T, restore the earlier loss with '
        'its recipe, backbone, start, num_channels, layers and network_t.'
    )
    report(options_of(model), 'new_loss_network', message, CheckpointError, stops=True)


def log_recipes(model: Any, chosen: Mapping[str, tuple[str, Any] | None] | None = None) -> None:
    """Log the recipes of the self-training losses whose paths are in ``chosen``, by default of all.

    A value of ``chosen`` is the name and the section of the loss's option, or None if the loss has no option.
    """
    for path, loss in learned_losses_of(model).items():
        if chosen is None or path in chosen:
            _log_recipe(model, path, loss, *(chosen or {}).get(path) or (option_of(path), None))


def _log_recipe(model: Any, path: str, loss: Any, option: str, section: Any) -> None:
    """Log the recipe in use and the reason for it."""
    if (configured := _CONFIGURED.get(loss, getattr(loss, 'recipe', None))) is None:
        return
    if loss.recipe != configured:
        reason = (
            'because the training state has it and no recipe is set. To switch and restart T, set '
            f'recipe: {configured} and allow: [new_loss_network]'
        )
    elif not isinstance(section, Mapping):
        reason = f'as {type(model).__name__} built it'
    elif section.get('recipe'):
        reason = 'because recipe is set'
    elif section.get('backbone', 'bundled') != 'bundled':
        reason = f'with backbone: {section["backbone"]}'
    elif section.get('start') == 'bundled':
        reason = 'because start: bundled selects it'
    else:
        reason = 'which is the default'
    get_logger().info(f'{option} uses the {loss.recipe} recipe, {reason}.')


def option_of(path: str) -> str:
    """Return the dotted key of the option that has built the loss at a path, or the path if that is unknown."""
    key = _key_of(path.removesuffix('.learning'))
    return ''.join(f'[{part}]' if isinstance(part, int) else f'.{part}' for part in key)[1:] or path


def _key_of(path: str) -> list[str | int]:
    """Return the key of the option that a path belongs to, also inside a ``CombinedLoss``, or an empty list."""
    match = re.fullmatch(r'(\w+)((?:\.losses\.\d+)*)', path)
    if not match or match[1] not in LOSS_OPTIONS:
        return []
    inner = (int(part) if part.isdigit() else part for part in match[2].split('.')[1:])
    return ['train', LOSS_OPTIONS[match[1]], *inner]


def _holders(model: Any) -> Iterator[tuple[str, Any]]:
    return ((path, each) for path, each in (('', model), *modules_of(model)) if hasattr(type(each), 'keep_setting'))


def _path_of(holder: Any) -> str | None:
    return getattr(holder, 'frozen_path', None)


def loss_settings_of(model: Any) -> dict[str, dict[str, Any]]:
    """Return the ``loss_settings`` entry of a training state."""
    return {
        path: {**each.default_settings(), _DIGEST: getattr(each, 'frozen_digest', None), _PATH: _path_of(each)}
        for path, each in _holders(model)
    }


def read_loss_settings(model: Any, state: Mapping[str, Any]) -> dict[str, dict[str, Any]]:
    """Return the settings of a training state by the current path of their loss."""
    holders = dict(_holders(model))
    saved = upgrade_loss_settings(state, holders.items())
    has_moved = len(saved) == len(holders) and saved.keys() != holders.keys()
    return dict(zip(holders, saved.values(), strict=True)) if has_moved else saved


def log_kept(section: str, name: str, value: Any) -> None:
    """Log that a resumed run keeps an earlier default."""
    get_logger().info(
        f'{section} keeps {name}: {as_yaml(value)}, with which this run has started. To change it, set that option.'
    )


def keep_loss_settings(model: Any, saved: Mapping[str, Mapping[str, Any]], *, skipped: Container[str] = ()) -> None:
    """Apply the result of ``read_loss_settings`` to the settings that the options leave to their defaults.

    Raises:
        CheckpointError: If the checkpoint of a frozen T has changed, although the options still name the same one.
    """
    logger = get_logger()
    for path, holder in (each for each in _holders(model) if each[0] not in skipped):
        option, settings = option_of(path) or 'train.discriminative_opt', saved.get(path, {})
        digest = getattr(holder, 'frozen_digest', None)
        if digest and path not in saved:
            logger.warning(
                f'The training state does not record the settings of {option}, so it uses the current defaults. '
                + UNKNOWN_SETTINGS
            )
        for name, default in holder.default_settings().items():
            if settings.get(name, default) != default and holder.keep_setting(name, settings[name]):
                log_kept(option, name, settings[name])
        if digest and settings.get(_DIGEST, digest) != digest:
            now = 'the bundled T' if holder.has_bundled_t else 'its checkpoint'
            fix = f'its file. {WHERE_TO_FIND_T}' if settings[_DIGEST] else 'the training state.'
            message = (
                f'{option} has another loss network T, because {now} differs from the T that this run has used so '
                f'far. To keep that T, set path to {fix}'
            )
            is_unintended = bool(settings[_DIGEST]) and settings.get(_PATH, False) == _path_of(holder)
            report(options_of(model), 'new_loss_network', message, CheckpointError, stops=is_unintended)
