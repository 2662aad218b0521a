"""Translates the checkpoints of EDVR's first release (2019), which preceded BasicSR's names for the same layers."""

import re
from collections.abc import Callable, Collection, Mapping
from typing import Any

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
