"""The loop of the baselines of ``restore_video.py``, which decodes, upscales and encodes one frame at a time."""

from collections.abc import Callable

import av
import numpy as np


def transcode(source: str, target: str, upscale: Callable[[np.ndarray], np.ndarray], height: str) -> None:
    """Upscale RGB frames (h, w, 3), uint8, and encode the result with the default settings of ``dlvr restore``."""
    with av.open(source) as reader, av.open(target, 'w') as writer:
        stream = writer.add_stream('libx264', rate=25, options={'crf': '12', 'preset': 'medium'})
        for index, frame in enumerate(reader.decode(video=0)):
            image = upscale(frame.to_ndarray(format='rgb24'))
            if index == 0:
                stream.height = int(height or image.shape[0])  # PyAV resizes the frames to the size of the stream
                stream.width = round(image.shape[1] * stream.height / image.shape[0] / 2) * 2
            writer.mux(stream.encode(av.VideoFrame.from_ndarray(np.ascontiguousarray(image), format='rgb24')))
        writer.mux(stream.encode(None))
