"""Videos with simultaneous flashes and clicks, for tests of audio synchronization."""

from fractions import Fraction

import av
import numpy as np

from tests.data.video.ffmpeg_videos import ffmpeg

RATE, SOUND_RATE, SIZE = 25, 48000, (32, 48)
FLASHES = (10, 40, 60)  # frame indices in a video of 80 frames


def write_flashes(path, codec):
    """Write a video with a click at the start of each white frame, and a second chapter that starts at frame 32."""
    chapters = path.with_suffix('.chapters')
    parts = ((0, 1280, 'one'), (1280, 3200, 'two'))
    lines = [f'[CHAPTER]\nTIMEBASE=1/1000\nSTART={start}\nEND={end}\ntitle={name}' for start, end, name in parts]
    chapters.write_text('\n'.join([';FFMETADATA1', *lines]))
    white = '+'.join(f'eq(n,{index})' for index in FLASHES)
    loud = '+'.join(f'between(n,{first},{first + 199})' for first in (index * SOUND_RATE // RATE for index in FLASHES))
    frames = f"color=0x101010:s={SIZE[1]}x{SIZE[0]}:r={RATE}:d=3.2,drawbox=c=white:t=fill:enable='{white}'"
    sound = f"aevalsrc='0.9*({loud})':s={SOUND_RATE}:d=3.2:c=mono"
    ffmpeg(
        '-f', 'lavfi', '-i', frames, '-f', 'lavfi', '-i', sound, '-i', str(chapters),
        '-map_metadata', '2', '-c:v', 'libx264', '-pix_fmt', 'yuv420p', '-c:a', codec, str(path),
    )  # fmt: skip
    chapters.unlink()
    return path


def clicks(path):
    """Return the start times of the clicks in seconds."""
    found = []
    with av.open(str(path)) as container:
        for frame in container.decode(audio=0):
            samples = frame.to_ndarray()[0]
            largest = np.iinfo(samples.dtype).max if samples.dtype.kind == 'i' else 1
            loud = np.abs(samples / largest) > 0.4
            found += [frame.pts * frame.time_base + Fraction(int(i), frame.sample_rate) for i in np.flatnonzero(loud)]
    return [
        float(time) for index, time in enumerate(found) if index == 0 or time - found[index - 1] > Fraction(1, RATE)
    ]
