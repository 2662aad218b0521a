"""Benchmark the CPU time per frame of the ``phone`` and ``phone_edsr`` models, excluding decoding and encoding."""

import argparse
import statistics
import time

import torch
from arguments import add_measurement, write_json
from stock_step import hardware

from dlvr_plugin.core.platforms import keep_freed_memory
from dlvr_plugin.data.preparation.demo_clips import Motion, load_photograph, render_clip
from dlvr_plugin.inference import openvino_backend
from dlvr_plugin.inference.bundled_models import find_model
from dlvr_plugin.inference.engine import Engine, EngineOptions
from dlvr_plugin.inference.loading import load_generator
from dlvr_plugin.inference.strategies import ScenePart

SIZE = (180, 320)


def main() -> None:
    """Time each bundled model on the same clip, switching models after every frame, and print the median times."""
    parser = argparse.ArgumentParser(description=__doc__)
    add_measurement(parser, rounds=15)
    args = parser.parse_args()
    if args.device != 'cpu':
        parser.error('This benchmark only supports --device cpu.')
    keep_freed_memory()
    torch.set_num_threads(args.threads)
    images = [*render_clip(load_photograph('coffee'), Motion(pan=(1.3, 0.6)), num_frames=args.rounds, size=SIZE)]
    part, runs = ScenePart(0, len(images), 0, len(images)), {}
    for runtime in ('torch', 'openvino') if openvino_backend.is_installed() else ('torch',):
        for name in ('phone', 'phone_edsr'):
            engine = Engine(load_generator(find_model(name)), EngineOptions(runtime=runtime))
            runs[f'{name}, {runtime}'] = engine.restore(engine.restorer(SIZE), images, part)
    seconds: dict[str, list[float]] = {name: [] for name in runs}
    for _ in images:
        for name, frames in runs.items():
            start = time.process_time()
            next(frames)
            seconds[name].append(time.process_time() - start)
    print(f'{hardware("cpu")}, {args.threads} threads, {args.rounds} frames of {SIZE[1]}x{SIZE[0]}')
    for name, each in seconds.items():
        print(f'{name:22} {statistics.median(each):.3f} s')
    if args.json:
        write_json(args.json, seconds)


if __name__ == '__main__':
    main()
