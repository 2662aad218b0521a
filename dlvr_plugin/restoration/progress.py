"""What is said of the frames of a video while they are restored, and before: how far, how long, how much memory."""

import math
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import timedelta

import torch
from basicsr.utils import get_root_logger
from tqdm.contrib.logging import logging_redirect_tqdm

from dlvr_plugin.core.progress_bar import progress_bar
from dlvr_plugin.core.system import name_device, peak_memory

_LONG_SECONDS = 300
_LARGEST_SCREEN = 4096  # pixels in a row


@contextmanager
def frame_progress(total: int | None, what: str, device: str | None) -> Iterator[Callable[[int], None]]:
    """Show a bar on terminals, with the memory of the GPU or else of this process.

    ``device`` is None for what takes no memory to speak of, ``total`` where the number of frames is not known.
    """
    is_first = True
    with (
        logging_redirect_tqdm([get_root_logger()]),
        progress_bar(total=total, desc=what, unit='frame', dynamic_ncols=True) as bar,
    ):

        def on_frame(count: int) -> None:
            nonlocal is_first
            if is_first and device is not None and count != 1:
                bar.initial = count  # done before: it says nothing of the speed
                bar.n += count
            else:
                bar.update(count)
            is_first = False
            if device is not None and not bar.disable:
                bar.set_postfix_str(f'{memory_taken(device):.1f} GiB', refresh=False)

        yield on_frame


def memory_taken(device: str) -> float:
    """Return the largest memory taken so far, in GiB."""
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
) -> None:
    """Say how large a result becomes, how long all of it takes, and what makes both less; sizes are (H, W)."""
    (height, width), (new_height, new_width) = size, new_size
    text = (
        f'{name}: {num_frames} frames of {width}x{height} pixels become {new_width}x{new_height}, '
        f'which takes about {timedelta(seconds=math.ceil(seconds))} on {name_device(torch.device(device))}.'
    )
    if max(new_size) > max(_LARGEST_SCREEN, *size):
        text += ' --outscale 1 keeps the size, --outscale 2 doubles it.'
    if seconds > _LONG_SECONDS and not in_preview:
        text += ' --preview 3 shows three frames first.'
    get_root_logger().info(text)
