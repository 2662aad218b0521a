"""Finds the first mismatch between the starting model of a run, its options and its data.

This module decides what may be compared, and ``starting_point`` runs the comparison with the data.
"""

from collections.abc import Mapping
from typing import Any, Literal

from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.runs.checks.loaded_tensors import partial_loads
from dlvr_plugin.runs.checks.network_fit import trusted_spec
from dlvr_plugin.runs.checks.pairs import training_pairs, validation_pairs
from dlvr_plugin.runs.checks.skipping import skipped_on_error
from dlvr_plugin.runs.checks.starting_point import compare_pairs

Pairs = Literal['none', 'known', 'all']


def _has_weights(opt: Mapping[str, Any]) -> bool:
    return bool(opt['path'].get('pretrain_network_g')) or opt['network_g'].get('type') == 'SpandrelNet'


def find_option_mismatch(model: Any, datasets: Mapping[str, Any]) -> str | None:
    """Return a mistake that is certain without any data, and that a static or flat scene would hide."""
    opt, net, spec = model.opt, model.get_bare_model(model.net_g), trusted_spec(model.opt)
    is_centered = datasets and all(map(is_known_code, datasets.values()))
    if spec and is_centered and (problem := spec.describe_off_center()):
        return problem
    if not opt['is_train'] and not _has_weights(opt) and is_known_code(net) and [*net.parameters()]:
        return 'path.pretrain_network_g is not set, so the test scores random weights. Set it to a checkpoint.'
    return None


def compare_with_data(model: Any, datasets: Mapping[str, Any], pairs: Pairs) -> str | None:
    """Return the first mismatch between the inputs, the output of the starting model and the ground truth."""
    opt, net = model.opt, model.get_bare_model(model.net_g)
    if pairs == 'none' or opt['path'].get('resume_state') or opt.get('rank'):
        return None
    if not (_has_weights(opt) and 'g' not in partial_loads(model) and (pairs == 'all' or is_known_code(net))):
        net = None
    for section, dataset in datasets.items():
        with skipped_on_error(f'the comparison with datasets.{section}'):
            is_readable = pairs == 'all' or is_known_code(dataset)
            if is_readable and (net is not None or opt['datasets'][section].get('dataroot_lq')):
                sample = training_pairs if section == 'train' else validation_pairs
                for warning in compare_pairs(opt, section, sample(opt, dataset), net).warnings:
                    return warning
    return None
