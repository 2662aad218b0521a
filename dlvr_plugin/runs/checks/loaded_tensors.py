"""Records how many tensors a checkpoint supplied without strict loading, which leaves the others at random values."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import torch
from torch import nn

from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.runs.checks.verdicts import Mistake

_RECORDS = 'dlvr_partial_loads'  # the attribute of the model
_UNUSED = 'dlvr_unused_tensors'


class PartialLoad(NamedTuple):
    """A load that has left some parameters unchanged. Buffers do not count, because many are constants."""

    path: str | Path
    supplied: int
    total: int
    first_missing: str
    checksum: float


def record_load(model: Any, letter: str, net: nn.Module, result: Any, path: str | Path) -> None:
    """Remember the missing and surplus tensors of ``net_LETTER`` from the ``result`` of its ``load_state_dict``.

    The keys of the file would not tell, because a custom network may rename them. It may also return nothing.
    """
    parameters = dict(net.named_parameters())
    # Further parts, such as a head for training, are harmless. Further blocks of an existing part are not.
    parts = {name.partition('.')[0] for name in parameters}
    unused = [name for name in getattr(result, 'unexpected_keys', ()) if name.partition('.')[0] in parts]
    vars(model).setdefault(_UNUSED, {})[letter] = path, [name for name in unused if name.endswith('.weight')]
    missing = [name for name in getattr(result, 'missing_keys', ()) if name in parameters]
    supplied = len(parameters) - len(missing)
    # A part with a file of its own, such as spynet with spynet_path, is not random.
    options = model.opt.get(f'network_{letter}') or {}
    missing = [
        name for name in missing if not (supplied and any(options.get(f'{part}_path') for part in name.split('.')))
    ]
    records = vars(model).setdefault(_RECORDS, {})
    is_completing = records.pop(letter, None) is not None  # a custom model may load several files
    if missing and not is_completing:
        records[letter] = PartialLoad(path, supplied, supplied + len(missing), missing[0], _checksum(net))


def partial_loads(model: Any) -> dict[str, PartialLoad]:
    """Return the loads by network letter, except for networks that the model has changed afterwards."""
    return {
        letter: load
        for letter, load in vars(model).get(_RECORDS, {}).items()
        if _checksum(_network(model, letter)) == load.checksum
    }


def describe_partial_loads(model: Any, *, is_known: bool = True) -> Iterator[str]:
    """Yield a warning for each network of a training run whose tensors are mostly missing.

    A user's code may supply the other tensors. So unless the network is known, and the script and the model are too
    (``is_known``), the only warning is for a checkpoint that has supplied nothing.

    Raises:
        CheckpointError: If the checkpoint of a known generator has supplied no tensor.
    """
    for letter, load in partial_loads(model).items():
        found, fix = _describe(letter, load)
        if not (is_known and is_known_code(_network(model, letter))):
            yield from [f'{found} To use it, {fix}'] * (not load.supplied)
        elif letter == 'g' and not load.supplied:
            scratch = ' To train from scratch, set path.pretrain_network_g: ~.' * bool(model.opt['is_train'])
            raise CheckpointError(f'{found} To use it, {fix}{scratch}')
        elif model.opt['is_train'] and 2 * load.supplied <= load.total:
            yield f'{found} The other tensors are trained from scratch. If that is not intended, {fix}'


def find_wrong_test_weights(model: Any) -> Iterator[Mistake]:
    """Yield the ways in which the generator of a test differs from a usable checkpoint. Its code must be known."""
    path, unused = vars(model).get(_UNUSED, {}).get('g', ('', ()))
    if load := partial_loads(model).get('g'):
        found, fix = _describe('g', load)
        yield Mistake('partial_weights', f'{found} The other tensors are random. To test it, {fix}')
    elif unused:
        yield Mistake(
            'partial_weights',
            f'path.pretrain_network_g: {path} has {len(unused)} layers that are missing from network_g, such as '
            f'{unused[0]}. Match network_g to the checkpoint, and set path.strict_load_g: true.',
        )
    net = _network(model, 'g')
    statistics = (each for each in net.named_buffers() if each[0].endswith(('running_mean', 'running_var')))
    if name := next((name for name, each in (*net.named_parameters(), *statistics) if not each.isfinite().all()), None):
        yield Mistake('non_finite_weights', f'net_g.{name} is NaN or infinite. Test an earlier checkpoint.')


def _describe(letter: str, load: PartialLoad) -> tuple[str, str]:
    """Return the problem and the fix."""
    return (
        f'path.pretrain_network_{letter}: {load.path} supplies {load.supplied} of the {load.total} tensors of '
        f'network_{letter}. For example, {load.first_missing} is missing or has another shape.',
        f'match network_{letter} to the checkpoint, and set path.strict_load_{letter}: true.',
    )


def _network(model: Any, letter: str) -> Any:
    return model.get_bare_model(vars(model)[f'net_{letter}'])


@torch.no_grad()
def _checksum(net: nn.Module) -> float:
    """Add up the extremes of the parameters. Unlike a tensor's sum, they are the same in any layout, on any device."""
    dense = (each for each in net.parameters() if not (nn.parameter.is_lazy(each) or each.is_sparse) and each.numel())
    return sum(float(each.abs().nan_to_num().max()) for each in dense)
