"""Reading and smoothing of the scalars in TensorBoard event files."""

from dataclasses import dataclass
from pathlib import Path

import numpy as np
from tensorboard.backend.event_processing.event_accumulator import EventAccumulator

from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.core.filesystem.files import what_is_wrong_with
from dlvr_plugin.core.filesystem.regular_files import check_regular


@dataclass(frozen=True)
class Series:
    """The logged values of one scalar."""

    steps: np.ndarray  # (n,) int64 iterations in increasing order
    values: np.ndarray  # (n,) float64, or (runs, n) for several seeds; may contain NaN or inf


def read_scalars(folder: Path) -> dict[str, Series]:
    """Read all scalars from a run's ``tb_logger/NAME`` folder, keyed and sorted by tag.

    If training was resumed from a checkpoint, the event files can contain overlapping iterations. In that case, the
    values that the interrupted run logged after the checkpoint are discarded.

    Raises:
        DataError: If the folder does not exist or contains no scalars.
    """
    if not folder.is_dir():
        problem = what_is_wrong_with(folder, wanted='a folder')
        raise DataError(f'{folder} {problem} Pass the TensorBoard folder of a run (tb_logger/NAME).')
    if not any(folder.glob('*.tfevents.*')):
        raise DataError(f'{folder} contains no event files. Pass the TensorBoard folder of a run (tb_logger/NAME).')
    for file in folder.glob('*.tfevents.*'):
        check_regular(file)
    # Size 0 keeps all values. By default, long runs are randomly subsampled.
    events = EventAccumulator(str(folder), size_guidance={'scalars': 0}, purge_orphaned_data=False).Reload()
    tags = sorted(events.Tags()['scalars'])
    if not tags:
        raise DataError(f'The event files in {folder} contain no scalars. Training stopped before any were logged.')
    series = {}
    for tag in tags:
        written = sorted(events.Scalars(tag), key=lambda event: event.wall_time)
        series[tag] = _keep_latest([event.step for event in written], [event.value for event in written])
    return series


def _keep_latest(steps: list[int], values: list[float]) -> Series:
    """Drop logged values that were superseded when training resumed from an earlier checkpoint.

    A value is dropped if any later entry has the same or a lower step. ``steps`` and ``values`` must therefore be in
    logging order.
    """
    kept: list[tuple[int, float]] = []
    for step, value in zip(reversed(steps), reversed(values), strict=True):
        if not kept or step < kept[-1][0]:
            kept.append((step, value))
    kept.reverse()
    return Series(np.array([step for step, _ in kept], np.int64), np.array([value for _, value in kept], np.float64))


def find_tags(tags: list[str], wanted: list[str] | None) -> list[str]:
    """Return the full names of the TensorBoard tags to plot, in the order of ``wanted``.

    A wanted tag is given in full or as the part after the last slash. None selects all losses, then all accuracies.

    Raises:
        InvalidValueError: If a requested tag does not exist, or if ``wanted`` is None and no losses or accuracies
            were logged.
    """
    if wanted is None:
        losses = [tag for tag in tags if short_name(tag).startswith('l_')]
        found = losses + [tag for tag in tags if 'acc' in short_name(tag) and tag not in losses]
        if not found:
            raise InvalidValueError(f'No losses or accuracies were logged. Available tags: {", ".join(tags)}.')
        return found
    found = []
    for name in wanted:
        matches = [tag for tag in tags if name in (tag, short_name(tag))]
        if not matches:
            raise InvalidValueError(f'TensorBoard tag {name} not found in any run. Available tags: {", ".join(tags)}.')
        found += [tag for tag in matches if tag not in found]
    return found


def short_name(tag: str) -> str:
    """Return the last slash-separated component of a tag."""
    return tag.rsplit('/', 1)[-1]


def smooth(values: np.ndarray, weight: float) -> np.ndarray:
    """Smooth (n,) values with a debiased exponential moving average, as TensorBoard does.

    ``weight`` is the decay factor in [0, 1). Non-finite values produce NaN, and do not affect later averages.
    """
    averages = np.full(len(values), np.nan)
    total, count = 0.0, 0
    for index, value in enumerate(values):
        if np.isfinite(value):
            total, count = weight * total + (1 - weight) * float(value), count + 1
            averages[index] = total / (1 - weight**count)
    return averages
