"""A plain PyTorch loop in half precision on a GPU, as a baseline for ``restore_video.py``.

Usage: torch_loop.py INPUT OUTPUT MODEL THREADS [HEIGHT], as for ncnn_loop.py. It loads MODEL.pth with spandrel.
"""

import sys

import numpy as np
import torch
from plain_loop import transcode
from spandrel import ModelLoader


def main(source: str, target: str, model: str, threads: str, height: str = '') -> None:
    """Upscale every frame on the GPU."""
    torch.set_num_threads(int(threads))
    net = ModelLoader('cuda').load_from_file(f'{model}.pth').model.half().eval()

    @torch.inference_mode()
    def upscale(image: np.ndarray) -> np.ndarray:
        restored = net(torch.from_numpy(image).cuda().permute(2, 0, 1)[None].half() / 255)[0]
        return restored.clamp(0, 1).mul(255).round().byte().permute(1, 2, 0).contiguous().cpu().numpy()

    transcode(source, target, upscale, height)


if __name__ == '__main__':
    main(*sys.argv[1:])
