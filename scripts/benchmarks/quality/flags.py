"""The flags that the scripts share. They are checked before PyTorch is imported and training starts."""

import argparse
import os
import re
from pathlib import Path

CHECKOUT = Path(__file__).resolve().parents[3]


def existing_file(text: str) -> Path:
    """Return an absolute path, which stays valid after ``enter_checkout``."""
    if not os.path.isfile(text):
        raise argparse.ArgumentTypeError(f'{text!r} is not a file. Check the path.')
    return Path(text).absolute()


def positive(text: str) -> int:
    """Return a positive integer."""
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError(f'expected a positive integer, got {text!r}.')
    return int(text)


def _device(text: str) -> str:
    if not re.fullmatch(r'cpu|mps|cuda(:\d+)?', text):
        raise argparse.ArgumentTypeError(f'expected cpu, cuda, cuda:N or mps, got {text!r}.')
    return text


def add_shared_flags(parser: argparse.ArgumentParser) -> None:
    """Add the device and the weights of the metrics."""
    text = 'device for evaluation; cuda:N also selects the GPU for training (default: the first GPU if available)'
    parser.add_argument('--device', type=_device, help=text)
    for net, *flags in (('AlexNet', '--lpips-weights'), ('VGG16', '--vgg-weights', '--dists-weights')):
        parser.add_argument(*flags, type=existing_file, metavar='FILE', help=f'{net} weights (default: download)')


def enter_checkout(args: argparse.Namespace) -> None:
    """Work in the checkout, with one visible GPU. BasicSR would multiply the batch size by their number."""
    os.chdir(CHECKOUT)
    kind, _, number = (args.device or '').partition(':')
    index, visible, args.device = int(number or 0), os.environ.get('CUDA_VISIBLE_DEVICES'), kind or None
    gpu = str(index) if visible is None else ''.join(visible.split(',')[index : index + 1])
    os.environ.update(CUDA_VISIBLE_DEVICES=gpu, DLVR_ROOT=str(CHECKOUT), DLVR_NEXT='0')
