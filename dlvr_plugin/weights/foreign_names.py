"""Translates the layer names of MMagic and of EDVR's first release to and from BasicSR's."""

import re
from collections.abc import Callable, Collection, Mapping
from typing import Any

from torch import Tensor

_FIRST_MARKER = re.compile(r'(?:module\.)?pcd_align\.L1_dcnpack\.')
_FIRST_NAMES: tuple[tuple[str, str | Callable[[re.Match[str]], str]], ...] = (
    (r'^module\.', ''),
    (r'^pre_deblur\.', 'predeblur.'),
    (r'(?<=^predeblur\.)conv_first_1', 'conv_first'),
    (r'(?<=^predeblur\.)conv_first_([23])', lambda match: f'stride_conv_hr{int(match[1]) - 1}'),
    (r'deblur_L(\d)_conv', r'stride_conv_l\1'),
    (r'RB_L1_(\d)', lambda match: f'resblock_l1.{int(match[1]) - 1}'),
    (r'RB_L2_(\d)', r'resblock_l2_\1'),
    (r'RB_L3_1', 'resblock_l3'),
    (r'^fea_L(\d)_conv(\d)', r'conv_l\1_\2'),
    (r'L(\d)_(offset_conv\d)', r'\2.l\1'),
    (r'L(\d)_dcnpack', r'dcn_pack.l\1'),
    (r'L(\d)_fea_conv', r'feat_conv.l\1'),
    (r'conv_offset_mask', 'conv_offset'),
    (r'^tsa_fusion\.', 'fusion.'),
    (r'tAtt_([12])', lambda match: f'temporal_attn{3 - int(match[1])}'),  # BasicSR numbers the center frame's first
    (r'fea_fusion', 'feat_fusion'),
    (r'sAtt_add_(\d)', r'spatial_attn_add\1'),
    (r'sAtt_L(\d)', r'spatial_attn_l\1'),
    (r'sAtt_(\d)', r'spatial_attn\1'),
    (r'^recon_trunk\.', 'reconstruction.'),
    (r'^HRconv\.', 'conv_hr.'),
)
PARAM_KEYS = {'generator': 'params', 'generator_ema': 'params_ema'}
"""The keys in the result of ``from_mmagic``, by MMagic's names."""
_MARKER = re.compile(r'basic_module\.\d\.conv\.|pcd_alignment\.')  # each of the networks has one of these layers
_OWNER = re.compile(r'(?:module\.)?(?:(generator|generator_ema)\.(?:module\.)?)?(.*)', re.DOTALL)
# Parts of parameter names, in BasicSR and in MMagic.
_RENAMED = (
    ('_trunk.', '_resblocks.'),
    ('pcd_align.', 'pcd_alignment.'),
    *((f'upconv{step}.', f'upsample{step}.upsample_conv.') for step in (1, 2)),
    *((f'conv_l{level}_{step}.', f'feat_l{level}_conv{step}.') for level in (2, 3) for step in (1, 2)),
)
# MMagic wraps these convolutions in a module with their activation, which also halves the indices in SPyNet.
_WRAPPED = re.compile(
    r'(feat_l\d_conv\d|(?:offset_conv\d|feat_conv)\.l\d|cas_offset_conv\d|feat_fusion|spatial_attn(?:[1-4]|_l\d|_add1)'
    r'|basic_module\.\d)(?=\.(?:weight|bias)$)'
)
_FLOW_LAYER = re.compile(r'(?<=basic_module\.)\d(?=\.(?:weight|bias)$)')


def from_first_edvr(content: Mapping[str, Any], wanted: Collection[str] = ()) -> dict[str, Any] | None:
    """Return the weights of a loaded checkpoint with BasicSR's names, under ``params`` and possibly ``params_ema``.

    Args:
        content: A bare state dict, as that release saves it, or a checkpoint that contains one.
        wanted: The parameter names of the network that will load the weights, if it is known.

    Returns:
        None if the checkpoint has other names, or if its own names fit the network at least as well.
    """
    latest = content.get('params', content.get('state_dict', content))
    if not _has_first_names(latest):
        return None
    given = {name.removeprefix('module.') for name in latest}
    if wanted and len(given.intersection(wanted)) >= len({*map(_from_first_name, given)}.intersection(wanted)):
        return None
    states = {'params': latest, 'params_ema': content.get('params_ema')}
    return {
        key: {_from_first_name(name): value for name, value in state.items()}
        for key, state in states.items()
        if _has_first_names(state)
    }


def _has_first_names(state: Any) -> bool:
    is_named = isinstance(state, Mapping) and all(isinstance(name, str) for name in state)
    return is_named and any(map(_FIRST_MARKER.match, state))


def _from_first_name(name: str) -> str:
    for pattern, replacement in _FIRST_NAMES:
        name = re.sub(pattern, replacement, name)
    return name


# Translates the checkpoints of MMagic and MMEditing for EDVR and the BasicVSR family to and from BasicSR's names.
# Both codebases have the same layers with the same tensor layouts.


def basicsr_name(name: str) -> str:
    """Return BasicSR's name for a parameter of an MMagic generator.

    >>> basicsr_name('spynet.basic_module.1.basic_module.2.conv.bias')
    'spynet.basic_module.1.basic_module.4.bias'
    """
    name = _FLOW_LAYER.sub(lambda index: str(2 * int(index[0])), name.replace('.conv.', '.'))
    for basicsr, mmagic in _RENAMED:
        name = name.replace(mmagic, basicsr)
    return name


def mmagic_name(name: str) -> str:
    """Return MMagic's name for a parameter of a BasicSR network."""
    for basicsr, mmagic in _RENAMED:
        name = name.replace(basicsr, mmagic)
    return _WRAPPED.sub(r'\1.conv', _FLOW_LAYER.sub(lambda index: str(int(index[0]) // 2), name))


def from_mmagic(content: Mapping[str, Any], wanted: Collection[str] = ()) -> dict[str, Any] | None:
    """Return the generator of a loaded checkpoint under ``params``, and its EMA weights, if any, under ``params_ema``.

    Args:
        content: The checkpoint, or a bare state dict.
        wanted: The parameter names of the network that will load the weights, if it is known.

    Returns:
        None if the checkpoint has other names than MMagic's, or if the network itself has MMagic's names.
    """
    state = content.get('state_dict', content.get('params', content))
    if not _has_mmagic_names(state) or _has_mmagic_names(dict.fromkeys(wanted)):
        return None
    found = _generators_in(state)
    if _has_mmagic_names(latest := content.get('ema_state_dict', {})):  # MMEngine's EMAHook saves them swapped
        found = {**_generators_in(latest), 'params_ema': found['params']}
    if _has_mmagic_names(average := content.get('params_ema', {})):
        found['params_ema'] = _generators_in(average)['params']
    return found


def is_whole_model(content: Mapping[str, Any]) -> bool:
    """Return True if a checkpoint from MMagic contains other networks in addition to the generator."""
    state = content.get('state_dict', content)
    owners = {name.removeprefix('module.').partition('.')[0] for name in state} if _has_mmagic_names(state) else set()
    return owners - {'step_counter'} > {'generator'}


def to_mmagic(weights: Mapping[str, Tensor], arch: str) -> dict[str, Any]:
    """Return a checkpoint for MMagic's ``load_from`` with the weights of one of the supported architectures."""
    owners = ('generator', 'generator_ema') if arch == 'RealBasicVSR' else ('generator',)
    state = {f'{owner}.{mmagic_name(name)}': value for owner in owners for name, value in weights.items()}
    if arch not in ('RealBasicVSR', 'EDVR'):
        state['step_counter'] = weights['conv_last.bias'].new_zeros(1)
    return {'meta': {}, 'state_dict': state}


def _has_mmagic_names(state: Any) -> bool:
    is_named = isinstance(state, Mapping) and all(isinstance(name, str) for name in state)
    return is_named and any(map(_MARKER.search, state))


def _generators_in(state: Mapping[str, Any]) -> dict[str, Any]:
    """Separate the generator and its EMA from the discriminator, the losses and the counters of a model."""
    groups: dict[str | None, dict[str, Any]] = {}
    for name, value in state.items():
        match = _OWNER.fullmatch(name)
        assert match
        if match[2] != 'step_counter':
            groups.setdefault(match[1], {})[basicsr_name(match[2])] = value
    generators = [groups[owner] for owner in ('generator', 'generator_ema') if owner in groups] or [groups[None]]
    return dict(zip(('params', 'params_ema'), generators, strict=False))


def with_basicsr_names(content: Mapping[str, Any], wanted: Collection[str] = ()) -> dict[str, Any] | None:
    """Translate a checkpoint of MMagic or of EDVR's first release, or return None. See ``from_mmagic``."""
    return from_mmagic(content, wanted) or from_first_edvr(content, wanted)
