"""Progress bars, time estimates and memory reporting for restoration jobs."""

import math
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import timedelta

import torch
from tqdm.contrib.logging import logging_redirect_tqdm

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.platforms import peak_memory
from dlvr_plugin.core.progress_bar import progress_bar

_LONG_SECONDS = 300
_LARGEST_SCREEN = 4096  # width in pixels


@contextmanager
def frame_progress(total: int | None, what: str, device: str | None) -> Iterator[Callable[[int], None]]:
    """Show a progress bar with peak memory usage (GPU memory, or process memory on CPU) when run in a terminal.

    Set ``device`` to None to hide the memory usage. Set ``total`` to None if the number of frames is unknown.
    """
    is_first = True
    with (
        logging_redirect_tqdm([get_logger()]),
        progress_bar(total=total, desc=what, unit='frame', dynamic_ncols=True) as bar,
    ):

        def on_frame(count: int) -> None:
            nonlocal is_first
            if is_first and device is not None and count != 1:
                bar.initial = count  # frames from an earlier run must not count toward the speed
                bar.n += count
            else:
                bar.update(count)
            is_first = False
            if device is not None and not bar.disable:
                bar.set_postfix_str(f'{memory_taken(device):.1f} GiB', refresh=False)

        yield on_frame


def memory_taken(device: str) -> float:
    """Return the peak memory usage so far, in GiB."""
    if torch.device(device).type == 'cuda':
        return torch.cuda.max_memory_allocated(device) / 2**30
    return (peak_memory() or 0) / 2**10


def tell_size_and_time(
    name: str,
    *,
    num_frames: int,
    size: tuple[int, int],
    new_size: tuple[int, int],
    seconds: float,
    device: str,
    in_preview: bool = False,
    has_target_size: bool = False,
) -> None:
    """Log the output size and the estimated run time, with hints if either is large. Sizes are (H, W)."""
    (height, width), (new_height, new_width) = size, new_size
    text = (
        f'{name}: restoring {num_frames} frames from {width}x{height} to {new_width}x{new_height} pixels '
        f'will take about {timedelta(seconds=math.ceil(seconds))} on {device}.'
    )
    if max(new_size) > max(_LARGEST_SCREEN, *size) and not has_target_size:
        text += ' Use --outscale 1 to keep the input size, or --outscale 2 to double it.'
    if seconds > _LONG_SECONDS and not in_preview:
        text += ' Use --preview 3 to check three frames first.'
    get_logger().info(text)
