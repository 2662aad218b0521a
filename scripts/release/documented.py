"""Removes from two outcomes what docs/patches.md lists under "Differences from unpatched BasicSR".

The data order and fused Adam need no rule, because user_cases.py makes the weights independent of them.
"""

import re

from outcomes import Outcome

_FRAME_NUMBER = re.compile(r'(?<=_)\d+(?=\.png$)')


def without_documented_differences(plain: Outcome, with_loss: Outcome, last_iter: int) -> tuple[Outcome, Outcome]:
    """Return the outcomes of a run of ``last_iter`` iterations without and with a plugin loss, which must be equal."""
    before = _renumber_final_frames(_without_state_contents(plain.files), last_iter)
    last_save = (f'/models/net_g_{last_iter}.pth', f'/training_states/{last_iter}.state')
    kept = {name: each for name, each in with_loss.files.items() if name in before or not name.endswith(last_save)}
    return plain._replace(files=before), with_loss._replace(files=_without_state_contents(kept))


def _without_state_contents(files: dict[str, str]) -> dict[str, str]:
    """Keep only the names of the training states, because they also contain the loss network."""
    return {name: '' if name.endswith('.state') else digest for name, digest in files.items()}


def _renumber_final_frames(files: dict[str, str], last_iter: int) -> dict[str, str]:
    """Give the frames of the final validation the last iteration's number, which BasicSR counts past."""
    final = {name for name in files if (number := _FRAME_NUMBER.search(name)) and int(number[0]) > last_iter}
    earlier = {name: digest for name, digest in files.items() if name not in final}
    return earlier | {_FRAME_NUMBER.sub(str(last_iter), name): files[name] for name in final}
