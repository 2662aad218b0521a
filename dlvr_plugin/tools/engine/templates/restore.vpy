"""VapourSynth script that restores a video with the .onnx file of the same name in the same folder.

Requires numpy, onnxruntime and the BestSource source plugin. Usage:

    vspipe -c y4m --arg source=clip.mkv NAME.vpy - | ffmpeg -i - -i clip.mkv -map 0:v -map "1:a?" -c:a copy restored.mkv

The pipe carries no aspect ratio. For non-square pixels, as on DVDs, add -aspect 16:9 or -aspect 4:3 before the output.
A recurrent network processes the clip in order from the first frame. Seeking resets its hidden state.
"""

import json
import os
from pathlib import Path

os.environ.setdefault('ORT_DISABLE_TELEMETRY', '1')  # ONNX Runtime reads this when it is imported

import numpy as np
import onnxruntime
import vapoursynth as vs

core = vs.core
core.num_threads = 1  # keeps the frames in order; ONNX Runtime uses its own threads
given = globals().get('clip')  # set if another script runs this one
video = given if given is not None else core.bs.VideoSource(globals().get('source', 'clip.mkv'))

session = onnxruntime.InferenceSession(str(Path(__file__).with_suffix('.onnx')), providers=['CPUExecutionProvider'])
facts = session.get_modelmeta().custom_metadata_map
scale, num_frame, multiple, smallest = (int(facts[key]) for key in ('scale', 'num_frame', 'multiple', 'smallest'))
states = json.loads(facts.get('states', '{}'))
names = [each.name for each in session.get_inputs()]


def usual_matrix(height):
    """Return the color matrix that players assume for untagged video: BT.709 for HD, and otherwise BT.601."""
    return 1 if height >= 720 else 6


# The color matrix of the video (0 is RGB). If it is unspecified, guess it from the frame height.
matrix = video.get_frame(0).props.get('_Matrix', 2)
if matrix == 2:
    matrix = usual_matrix(video.height)
is_rgb = video.format.color_family == vs.RGB
clip = core.resize.Bicubic(video, format=vs.RGBS, **({} if is_rgb else {'matrix_in': matrix}))


def neighbour(offset):
    """Return the clip shifted by offset frames, with its first or last frame repeated at the ends."""
    return clip.std.FrameEval(lambda n: clip[min(max(n + offset, 0), len(clip) - 1)])


def padded(side):
    """Round a height or width up to the next size that the network accepts."""
    return -(-max(side, smallest) // multiple) * multiple


def zeros():
    """Return the all-zero hidden state for the first frame."""
    sides = padded(clip.height), padded(clip.width)
    return [
        np.zeros((1, channels, *(-(-side * times // divisor) for side in sides)), np.float32)
        for channels, times, divisor in states.values()
    ]


last = {'frame': -1, 'state': zeros()}


def restore(n, f):
    """Restore frame n. f[0] is the blank output frame, and f[1:] are the input frames of the network."""
    frames = np.concatenate([np.asarray(frame[plane])[None] for frame in f[1:] for plane in range(3)])
    below, right = padded(clip.height) - clip.height, padded(clip.width) - clip.width
    frames = np.pad(frames, ((0, 0), (0, below), (0, right)), mode='edge')[None]
    state = last['state'] if n == last['frame'] + 1 else zeros()
    result, *state = session.run(None, dict(zip(names, [frames, *state])))
    last.update(frame=n, state=state)
    filled = f[0].copy()
    for plane in range(3):
        np.asarray(filled[plane])[:] = result[0, plane, : filled.height, : filled.width].clip(0, 1)
    return filled


blank = core.std.BlankClip(clip, width=scale * clip.width, height=scale * clip.height, keep=True)
inputs = [neighbour(offset) for offset in range(-(num_frame // 2), num_frame // 2 + 1)]
restored = core.std.ModifyFrame(blank, [blank, *inputs], restore)
# A pipe carries no color tags, so the result must have the colors that are assumed for its size.
colors = {} if is_rgb else {'matrix': usual_matrix(restored.height), 'range_s': 'limited'}
restored = core.resize.Bicubic(restored, format=video.format.id, **colors)
restored.set_output()
