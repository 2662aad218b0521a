"""Compare the gradients of the relation loss and the content loss, with the bundled T on bicubic upsampling."""

import argparse
import sys
from pathlib import Path

import numpy as np
import torch
from sheets import to_tensor

from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.losses import ContentMatchingLoss, RelationMatchingLoss


def main() -> None:
    """Print the ratio of the gradient norms with respect to the second frame of each clip."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('clips', type=Path, help='folder of ground-truth clips, such as datasets/Vid4/GT')
    reader, losses = ClipReader(parser.parse_args().clips), (RelationMatchingLoss(), ContentMatchingLoss())
    for clip in reader.names:
        window = to_tensor(np.stack(list(reader.read_frames(clip, 0, 3))))
        small = torch.nn.functional.interpolate(window[1:2], scale_factor=0.25, mode='bicubic', antialias=True)
        output = torch.nn.functional.interpolate(small, window.shape[2:], mode='bicubic').requires_grad_()
        relation, content = (torch.autograd.grad(loss(output, window[None]), output)[0].norm() for loss in losses)
        print(f'{clip}: {relation / content:.2%}')


if __name__ == '__main__':
    sys.exit(exit_code_of(main))
