"""Writes the inputs of ``dlvr restore``, and compares its outputs."""

import av
import cv2
import numpy as np
import pytest

from dlvr_plugin.data.video.reader import read_frames as read_video_frames
from dlvr_plugin.weights.checkpoint import describe_network, write_checkpoint
from tests.tools.restoration.videos import NETWORKS, moving_images, tiny_generator


def write_model(path, name):
    """Write a checkpoint of a tiny network with metadata, and return its path."""
    generator = tiny_generator(name)
    opt = {'name': 'run', 'scale': generator.spec.scale, 'network_g': NETWORKS[name]}
    write_checkpoint(path, {'params': generator.net.state_dict(), 'description': describe_network(opt, 'net_g')})
    return str(path)


def write_frames(folder, images):
    folder.mkdir(parents=True)
    for index, image in enumerate(images):
        assert cv2.imwrite(str(folder / f'f{index}.png'), image[..., ::-1])
    return str(folder)


def read_frames(folder):
    paths = sorted(folder.iterdir(), key=lambda path: int(path.stem[1:]))
    return [cv2.imread(str(path), cv2.IMREAD_UNCHANGED)[..., ::-1] for path in paths]


def leftovers(folder):
    return [path.name for path in folder.iterdir() if path.name.startswith('.')]


def write_video(path, counts, size=(32, 48), **codec_facts):
    """Write a video at a constant 25 fps, with one scene for each frame count in ``counts``."""
    with av.open(str(path), 'w') as container:
        stream = container.add_stream('libx264', rate=25, options={'crf': '8'})
        stream.height, stream.width = size
        stream.pix_fmt = 'yuv420p'
        for name, value in codec_facts.items():
            setattr(stream.codec_context, name, value)
        for seed, count in enumerate(counts):
            for image in moving_images(count, size, seed):
                brighter = np.clip(image.astype(int) + 100 * (seed % 2) - 50, 0, 255).astype(np.uint8)
                container.mux(stream.encode(av.VideoFrame.from_ndarray(brighter, format='rgb24')))
        container.mux(stream.encode(None))
    return str(path)


def decoded(path):
    return [(frame.pts, frame.rgb) for frame in read_video_frames(path)]


def assert_same_video(one, other):
    one, other = decoded(one), decoded(other)
    assert len(one) == len(other) > 0
    assert all(a[0] == b[0] and np.array_equal(a[1], b[1]) for a, b in zip(one, other, strict=True))


def assert_same_results(one, other):
    """Assert that two videos are equal, and that the frame folders next to them are equal."""
    assert_same_video(one, other)
    frames = sorted(one.with_suffix('').iterdir())
    assert [path.name for path in frames] == sorted(path.name for path in other.with_suffix('').iterdir())
    assert all(path.read_bytes() == (other.with_suffix('') / path.name).read_bytes() for path in frames)


def require(codec):
    if codec not in av.codecs_available:
        pytest.skip(f'PyAV has no {codec} encoder')
