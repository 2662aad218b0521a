"""The entries that training states of earlier releases lack. States that BasicSR saves itself lack them too."""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from copy import deepcopy
from typing import Any

from dlvr_plugin.core.errors import CheckpointError

UNKNOWN_SETTINGS = (
    'If this run has used the loss in version 0.11 or earlier, its defaults were random_shift: 0, flips: false and '
    'another bundled T. The changelog shows how to keep them.'
)
"""The advice for a state that records neither the settings nor the options."""

_DEFAULTS = {'random_shift': 0, 'flips': False}
_OF_LEARNING_T_UP_TO_0_12 = {'lr': 1e-5, 'antialiasing_weight': 0.0, 'full_scale': False}
_NUM_LAYERS = 4
_UNCROPPED_METRICS = ('lpips', 'tlp', 'tof', 'warping_error', 'flicker', 'dists', 'vmaf')
_DEFAULTS_UP_TO_0_11: dict[str, tuple[Any, Callable[[Mapping[str, Any]], Any]]] = {
    'ClipDataset.skip_restored': (False, lambda section: 'skip_restored' not in section),
    'realistic.last': ({}, lambda section: section.get('last', {}) is None),  # ~ selected the preset's stage
    **{
        f'calculate_{name}.crop': ('none', lambda section: section.get('crop_border') and 'crop' not in section)
        for name in _UNCROPPED_METRICS
    },
}
"""The value of each default that has changed since, and a test for the sections of its type that it has affected."""


def upgrade_state(state: Mapping[str, Any]) -> dict[str, Any]:
    """Return a copy of a training state that has all entries of the training loop. None stands for an unknown value."""
    unknown = dict.fromkeys(('seed', 'division', 'tensor_names'))
    # A state that does not record its validation counts as validated.
    return {**unknown, 'rollbacks': 0, 'validated': state['iter'], 'is_spare': False, 'scalers': {}, **state}


def had_unfitted_losses(state: Mapping[str, Any]) -> bool:
    """Return True for the states up to 0.11, whose losses got windows, clips and masks as the model passed them."""
    return 'defaults' not in state


def upgrade_defaults(state: Mapping[str, Any], *, is_script: bool = False) -> dict[str, Any]:
    """Return the ``defaults`` entry of a training state, which is inferred for the states up to 0.11.

    Those states do not record their entry point. It is assumed to be BasicSR's script if that resumes them.
    """
    if 'defaults' in state:
        # Since 0.13, this default depends on T's start, so loss_settings has it.
        return {name: value for name, value in state['defaults'].items() if name != 'DiscriminativeSpaceLoss.lr'}
    options = found if isinstance(found := state.get('options'), Mapping) else {}
    defaults = {
        name: value
        for name, (value, is_affected) in _DEFAULTS_UP_TO_0_11.items()
        if any(each.get('type') == name.partition('.')[0] and is_affected(each) for each in _sections_in(options))
    }
    if is_script and not (options.get('train') or {}).get('divergence'):
        defaults['train.divergence.max_offset'] = None
    return defaults


def upgrade_setups(
    state: Mapping[str, Any],
    model: Any,
    current: list[dict[str, Any]],
    changed: Collection[str],
    *,
    rebuild: Callable[[], list[dict[str, Any]]],
    resumes_itself: bool,
) -> list[dict[str, Any]] | None:
    """Return the ``setups`` entry of a training state, which is inferred for the states up to 0.8.

    Args:
        state: The training state.
        model: The newly built model that resumes from it.
        current: The setups of the model's optimizers.
        changed: The dotted keys of the options that have changed since the state was saved.
        rebuild: Returns the setups that the state's options give.
        resumes_itself: Whether the model has its own ``resume_training``, which may change its optimizers.

    Returns:
        One setup per optimizer, or None if the saved parameter groups do not fit the model.

    Raises:
        CheckpointError: If ``train.freeze_g`` has changed, and the saved tensors cannot be identified.
    """
    if state.get('setups'):
        return list(state['setups'])
    setups = rebuild() if changed else deepcopy(current)
    parameters = model.get_bare_model(model.net_g).named_parameters() if hasattr(model, 'net_g') else ()
    generator = [f'net_g.{name}' for name, _ in parameters]
    for setup, saved in zip(setups, state['optimizers'], strict=True):
        sizes, names = [len(each['params']) for each in saved['param_groups']], set(setup['names'])
        has_same_layout = (len(sizes), sum(sizes)) == (len(setup['groups']), len(setup['names']))
        is_frozen = model.opt['train'].get('freeze_g') or 'train.freeze_g' in changed
        if not (has_same_layout or is_frozen) and resumes_itself:
            setup['names'] = None
        elif sizes == [len(generator)] and names < {*generator}:
            setup['names'] = generator  # nothing was frozen
        elif 'train.freeze_g' in changed and names & {*generator} and sum(sizes) != len(generator):
            raise CheckpointError(
                f'train.freeze_g has changed, but the state from iteration {state["iter"]} does not name the layers '
                f'of its optimizer. Restore the value {state["options"]["train"].get("freeze_g")}, or start a '
                'new run from its weights.'
            )
        elif not has_same_layout:
            if not resumes_itself:
                return None
            setup['names'] = None
    return setups


def upgrade_loss_settings(state: Mapping[str, Any], holders: Iterable[tuple[str, Any]]) -> dict[str, dict[str, Any]]:
    """Return the ``loss_settings`` entry of a training state, which is inferred for the states up to 0.11.

    ``holders`` has the losses by path, and the model.
    """
    found: dict[str, dict[str, Any]] = dict(state.get('loss_settings', {}))
    options = state.get('options') or {}
    for path, holder in holders:
        names = {each.__name__ for each in type(holder).__mro__}
        sections = [each for each in _sections_in(options) if str(each.get('type', each.get('model_type'))) in names]
        if not sections:  # the loss may have been added for the rest of the run
            continue
        if 'loss_settings' in state:  # 0.12 did not record the path of a frozen T
            if found.get(path, {}).get('frozen_t') and len(sections) == 1:
                found[path] = {'frozen_path': sections[0].get('path'), **found[path]}
            continue
        found[path] = {name: value for name, value in _DEFAULTS.items() if name not in sections[0]}
        has_counted_layers = not path and 'num_feat' in (options.get('network_t') or {})
        layers = holder.default_settings().get('layers')
        if layers and not (has_counted_layers or sections[0].get('layers')):
            found[path]['layers'] = layers[:_NUM_LAYERS]
        if getattr(holder, 'has_bundled_t', False):
            found[path]['frozen_t'] = 'earlier'
    given = {name for each in _sections_in(options) if each.get('train_t') for name in each}
    earlier = {name: value for name, value in _OF_LEARNING_T_UP_TO_0_12.items() if name not in given}
    for path in state.get('losses') or ():
        if (owner := path.removesuffix('.learning')) != path:
            found[owner] = {**earlier, **found.get(owner, {})}
    return found


def upgrade_automatic_settings(
    state: Mapping[str, Any], options: Mapping[str, Any], feature_losses: set[str]
) -> dict[str, Any]:
    """Return the ``automatic_settings`` of a run that resumes with ``options``. The states up to 0.11 have none.

    ``feature_losses`` are the types in ``options`` that are, or inherit from, one of the paper's feature losses.
    """
    settings = dict(state.get('automatic_settings') or {})
    before, after = ([each.get('type') for each in _sections_in(x)] for x in (state.get('options'), options))
    if before and 'AntialiasingLoss' not in before and 'AntialiasingLoss' in after:  # it has no earlier weight to keep
        settings['derives_antialiasing_weight'] = True
    unweighted = [each.get('type') for each in _sections_in(state.get('options')) if 'loss_weight' not in each]
    had_default = any(name in unweighted for name in feature_losses) if before else state.get('loss_settings')
    if feature_losses and not had_default:
        settings['derives_feature_weight'] = True
    return settings


def _sections_in(section: Any) -> Iterator[Mapping[str, Any]]:
    if isinstance(section, Mapping):
        yield section
        section = list(section.values())
    for each in section if isinstance(section, list) else ():
        yield from _sections_in(each)
