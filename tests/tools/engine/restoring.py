"""Restores test clips with an inference engine."""

import functools
from itertools import pairwise

import cv2
import numpy as np
import torch

from dlvr_plugin.data.preparation.demo_clips import Motion, load_photograph, render_clip
from dlvr_plugin.runs.inference.strategies import ScenePart
from dlvr_plugin.tools.engine.bundled_models import find_model
from dlvr_plugin.tools.engine.engine import Engine, to_image
from dlvr_plugin.tools.engine.model_files import load_generator


@functools.cache
def engine_of(name):
    return Engine(load_generator(find_model(name)))


def restore(name, *images):
    """Restore the images as one scene, and return the last frame."""
    return to_image(restored(engine_of(name), images)[-1:]).astype(np.float32)


def film(photograph, count, pan=(1.3, 0.6)):
    frames = render_clip(load_photograph(photograph), Motion(pan=pan), num_frames=count, size=(128, 160))
    return [cv2.resize(frame, (40, 32), interpolation=cv2.INTER_AREA) for frame in frames]


def restored(engine, images, scenes=None, cuts=()):
    """Restore a clip in parts that start at ``scenes`` and ``cuts``, with a new restorer for each part."""
    results, scenes = [], scenes or [0, len(images)]
    for begin, end in pairwise(scenes):
        borders, state = [begin, *(cut for cut in cuts if begin < cut < end), end], None
        for start, stop in pairwise(borders):
            restorer = engine.restorer(images[0].shape[:2])
            if state is not None:
                restorer.load_state(state)
            part = ScenePart(begin, end, start, stop)
            needed = restorer.needed(part)
            results += engine.restore(restorer, iter(images[needed.start : needed.stop]), part)
            state = restorer.save_state()
    return torch.cat(results)
