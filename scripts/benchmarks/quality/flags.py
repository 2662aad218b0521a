"""The flags that the scripts share."""

import argparse
import os
import re
from pathlib import Path

from clean_photos import HOST

from dlvr_plugin.core.system import has_usable_gpu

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


def parse_flags(parser: argparse.ArgumentParser) -> argparse.Namespace:
    """Parse the command line with the shared flags, and enter the checkout."""
    parser.add_argument('--mirror', default=HOST, metavar='URL', help=f'host with the same paths as {HOST}')
    parser.add_argument('--device', type=_device, help='cpu, cuda or cuda:N (default: the first GPU if available)')
    for net, flag in (('AlexNet', '--lpips-weights'), ('VGG16', '--vgg-weights')):
        parser.add_argument(flag, type=existing_file, metavar='FILE', help=f'{net} weights (default: download)')
    enter_checkout(args := parser.parse_args())
    args.device = args.device or ('cuda' if has_usable_gpu() else 'cpu')
    return args


def enter_checkout(args: argparse.Namespace) -> None:
    """Work in the checkout, with one visible GPU. BasicSR would multiply the batch size by their number."""
    os.chdir(CHECKOUT)
    kind, _, number = (args.device or '').partition(':')
    index, visible, args.device = int(number or 0), os.environ.get('CUDA_VISIBLE_DEVICES'), kind or None
    gpu = str(index) if visible is None else ''.join(visible.split(',')[index : index + 1])
    os.environ.update(CUDA_VISIBLE_DEVICES=gpu, DLVR_ROOT=str(CHECKOUT), DLVR_NEXT='0')
