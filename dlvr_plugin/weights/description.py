"""The metadata with which a checkpoint describes its network, so that it can be loaded without an option file."""

import json
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.core.names import shorten
from dlvr_plugin.core.typed_values import as_yaml, plain
from dlvr_plugin.core.version import __version__

DESCRIPTION = 'description'  # key of the description in a checkpoint, and in the metadata of a safetensors file


def describe_network(opt: Mapping[str, Any], label: str) -> dict[str, Any] | None:
    """Build the architecture metadata to save with a network, or return None if the options do not define the network.

    ``label`` is ``net_g``, ``net_t`` or ``net_d``. The result is a dict of plain values with the keys ``network`` (the
    network's options), ``scale``, ``run`` and ``version``.
    """
    network = opt.get(label.replace('net_', 'network_'))
    if not isinstance(network, Mapping):
        return None
    return {
        'version': __version__,
        'run': str(opt.get('name', '')),
        'scale': opt.get('scale', 1),
        'network': plain(network),
    }


def with_free_center(network: Mapping[str, Any]) -> dict[str, Any]:
    """Return network options in which an EDVR that restores its middle frame also does so with another ``num_frame``.

    >>> with_free_center({'type': 'EDVR', 'center_frame_idx': 2})
    {'type': 'EDVR', 'num_frame': 5, 'center_frame_idx': None}
    """
    num_frame = network.get('num_frame', 5)
    if network.get('type') != 'EDVR' or network.get('center_frame_idx') != num_frame // 2:
        return dict(network)
    others = {key: value for key, value in network.items() if key != 'center_frame_idx'}
    return {**others, 'num_frame': num_frame, 'center_frame_idx': None}


def description_in(content: Mapping[str, Any], path: str | Path) -> dict[str, Any] | None:
    """Return the architecture metadata of a loaded checkpoint (see ``describe_network``).

    Return None if the checkpoint has no metadata, for example if it was saved by BasicSR.

    Raises:
        CheckpointError: The metadata has an unsupported format.
    """
    found = content.get(DESCRIPTION)
    is_valid = found is None or (isinstance(found, dict) and isinstance(found.get('network'), dict))
    try:
        json.dumps(found)
    except (TypeError, ValueError, RecursionError):  # tensors, for example, cannot be stored as JSON metadata
        is_valid = False
    if not is_valid:
        raise CheckpointError(
            f'{path} has a network description in an unsupported format. Specify the network in an option file.'
        )
    return found


def name_checkpoint(content: Mapping[str, Any], path: str | Path) -> str:
    """Return the path of a checkpoint for an error message, followed by the network options that it records."""
    with suppress(CheckpointError):
        if description := description_in(content, path):
            options = ', '.join(f'{key}: {as_yaml(value)}' for key, value in description['network'].items())
            return f'{path}, which was saved from {{{shorten(options, 300)}}},'
    return str(path)
