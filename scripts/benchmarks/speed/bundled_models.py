"""Benchmark the CPU time per 720p frame of the bundled models, excluding decoding and encoding.

If the package ncnn is installed, the architecture of realesr-general is timed in ncnn as a reference.
"""

import argparse
import importlib.util
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import torch
from arguments import add_measurement, report_medians
from restore_video import write_compact
from stock_step import hardware

from dlvr_plugin.core.choices import DEFAULT_STEADY_STRENGTH
from dlvr_plugin.core.platforms import keep_freed_memory
from dlvr_plugin.data.preparation.demo_clips import Motion, load_photograph, render_clip
from dlvr_plugin.runs.inference.strategies import ScenePart
from dlvr_plugin.tools.engine.bundled_models import find_model, is_steady_by_default
from dlvr_plugin.tools.engine.engine import Engine, EngineOptions
from dlvr_plugin.tools.engine.model_files import load_generator

SIZE = (720, 1280)


def main() -> None:
    """Time each bundled model on the same clip, switching models after every frame, and print the median times."""
    parser = argparse.ArgumentParser(description=__doc__)
    add_measurement(parser, rounds=5)
    args = parser.parse_args()
    if args.device != 'cpu':
        parser.error('This benchmark only supports --device cpu.')
    keep_freed_memory(any_size=True)
    torch.set_num_threads(args.threads)
    images = [*render_clip(load_photograph('coffee'), Motion(pan=(1.3, 0.6)), num_frames=args.rounds, size=SIZE)]
    part = ScenePart(0, len(images), 0, len(images))
    runs: dict[str, Iterator[object]] = {}
    if importlib.util.find_spec('ncnn'):
        from ncnn_loop import load, upscale

        with tempfile.TemporaryDirectory() as folder:
            write_compact(Path(folder), num_conv=32)
            net = load(f'{folder}/compact', args.threads)
        runs['realesr-general, ncnn'] = (upscale(net, image) for image in images)
    for name in ('footage', 'footage_x2'):
        for steady in (DEFAULT_STEADY_STRENGTH, 0.0) if is_steady_by_default(name) else (0.0,):
            engine = Engine(load_generator(find_model(name)), EngineOptions(steady=steady, runtime='auto'))
            runs[name + ', steady' * bool(steady)] = engine.restore(engine.restorer(SIZE), images, part)
    seconds: dict[str, list[float]] = {name: [] for name in runs}
    for _ in images:
        for name, frames in runs.items():
            start = time.process_time()
            next(frames)
            seconds[name].append(time.process_time() - start)
    print(f'{hardware("cpu")}, {args.threads} threads, {args.rounds} frames of {SIZE[1]}x{SIZE[0]}')
    report_medians(seconds, args.json)


if __name__ == '__main__':
    main()
