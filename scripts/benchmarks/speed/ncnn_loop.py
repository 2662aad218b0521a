"""A plain ncnn loop that decodes, upscales and encodes a video, as a baseline for ``restore_video.py``.

Usage: ncnn_loop.py INPUT OUTPUT MODEL THREADS [HEIGHT], where MODEL is the path of the .param and .bin files without a
suffix, and HEIGHT is the height that the output is resized to.
It imports neither PyTorch nor this package, so that it starts as quickly as a dedicated upscaling tool.
"""

import sys

import av
import ncnn
import numpy as np


def load(model: str, threads: int) -> ncnn.Net:
    """Load a network to run on the CPU."""
    net = ncnn.Net()
    net.opt.num_threads, net.opt.use_vulkan_compute = threads, False
    if net.load_param(f'{model}.param') or net.load_model(f'{model}.bin'):
        raise SystemExit(f'Failed to load {model}.')
    return net


def upscale(net: ncnn.Net, image: np.ndarray) -> np.ndarray:
    """Upscale a uint8 image (h, w, 3) to float32 planes (3, H, W)."""
    planes = np.ascontiguousarray(image.transpose(2, 0, 1), np.float32) / 255
    with net.create_extractor() as extractor:
        extractor.input('input', ncnn.Mat(planes))
        return np.array(extractor.extract('output')[1])


def main(source: str, target: str, model: str, threads: str, height: str = '') -> None:
    """Upscale every frame on the CPU, and encode the result with the default settings of ``dlvr restore``."""
    net = load(model, int(threads))
    with av.open(source) as reader, av.open(target, 'w') as writer:
        stream = writer.add_stream('libx264', rate=25, options={'crf': '12', 'preset': 'medium'})
        for index, frame in enumerate(reader.decode(video=0)):
            restored = upscale(net, frame.to_ndarray(format='rgb24'))
            image = (restored.clip(0, 1) * 255 + 0.5).astype(np.uint8).transpose(1, 2, 0)
            if index == 0:
                stream.height = int(height or image.shape[0])  # PyAV resizes the frames to the size of the stream
                stream.width = round(image.shape[1] * stream.height / image.shape[0] / 2) * 2
            writer.mux(stream.encode(av.VideoFrame.from_ndarray(np.ascontiguousarray(image), format='rgb24')))
        writer.mux(stream.encode(None))


if __name__ == '__main__':
    main(*sys.argv[1:])
