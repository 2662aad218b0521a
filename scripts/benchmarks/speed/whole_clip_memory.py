"""Measure the main memory of dlvr restore for a tiled whole-clip network, as if the network ran on a GPU.

A stand-in that needs almost no memory replaces the network. Decoding, blending and encoding are real. The default
tiles are those that BasicVSR gets for 1080p on an 8 GiB card. The CUDA libraries would need additional memory.
"""

import argparse
import sys
import tempfile
from pathlib import Path

import torch
from basicsr.archs.basicvsr_arch import BasicVSR
from restore_video import make_clip

from dlvr_plugin.cli.main import main
from dlvr_plugin.tools.restoration import autotune


def repeat_first_frame(net: BasicVSR, clip: torch.Tensor) -> torch.Tensor:
    """Return a view with the shape of the restored clip."""
    return torch.nn.functional.interpolate(clip[:, 0], scale_factor=4)[:, None].expand(-1, clip.shape[1], -1, -1, -1)


if __name__ == '__main__':
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for flag, default in (('--frames', 28), ('--height', 1080), ('--tile', 608)):
        parser.add_argument(flag, type=int, default=default, help='default: %(default)s')
    args, BasicVSR.forward = parser.parse_args(), repeat_first_frame
    autotune._uses_main_memory = lambda engine: False  # its probe would reset the peak
    with tempfile.TemporaryDirectory() as folder:
        make_clip(clip := Path(folder, 'clip.mp4'), args.frames, (args.height, args.height * 8 // 9 * 2))
        torch.save({'params': BasicVSR(num_block=30).state_dict()}, model := Path(folder, 'net.pth'))
        flags = f'--devices cpu --scene-threshold 1000 --tile-overlap 64 --tile {args.tile}'
        sys.exit(main(['restore', str(clip), '--model', str(model), *flags.split()]))  # prints the peak memory
