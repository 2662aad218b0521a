"""Compare the CPU time per frame of the small EDVR and BasicVSR, excluding decoding and encoding.

The command downloads the official BasicVSR.
"""

import argparse
import time

import torch
from arguments import add_measurement, report_medians
from stock_step import hardware

from dlvr_plugin.basicsr_integration import apply_patches
from dlvr_plugin.core.platforms import keep_freed_memory
from dlvr_plugin.data.preparation.demo_clips import Motion, load_photograph, render_clip
from dlvr_plugin.runs.inference.strategies import ScenePart
from dlvr_plugin.tools.engine.engine import Engine, EngineOptions
from dlvr_plugin.tools.engine.model_files import load_generator
from dlvr_plugin.tools.engine.strategies import FADED_FRAMES, WINDOW_FRAMES

SIZE, FRAMES = (64, 96), 40  # three of BasicVSR's overlapping windows


def main() -> None:
    """Restore the same clip with both models in turn, and print the median times."""
    parser = argparse.ArgumentParser(description=__doc__)
    add_measurement(parser, rounds=3)
    if (args := parser.parse_args()).device != 'cpu':
        parser.error('This benchmark only supports --device cpu.')
    apply_patches()
    keep_freed_memory(any_size=True)
    torch.set_num_threads(args.threads)
    images = [*render_clip(load_photograph('coffee'), Motion(pan=(1.3, 0.6)), num_frames=FRAMES, size=SIZE)]
    seconds: dict[str, list[float]] = {'edvr-s-learned': [], 'basicvsr-learned': []}
    for name in [*seconds] * args.rounds:
        engine = Engine(load_generator(name), EngineOptions(window=WINDOW_FRAMES, fade=FADED_FRAMES))
        restorer, start = engine.restorer(SIZE), time.process_time()
        count = sum(1 for _ in engine.restore(restorer, images, ScenePart(0, FRAMES, 0, FRAMES)))
        seconds[name].append((time.process_time() - start) / count)
    print(f'{hardware("cpu")}, {args.threads} threads, {FRAMES} frames of {SIZE[1]}x{SIZE[0]}')
    report_medians(seconds, args.json)


if __name__ == '__main__':
    main()
