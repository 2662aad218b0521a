"""``dlvr restore``: restore videos and folders of frames by a trained network."""

import argparse
from pathlib import Path
from typing import Any

from dlvr_plugin.cli.command_parser import RecordValues
from dlvr_plugin.core.choices import KINDS
from dlvr_plugin.core.user_modules import add_import_flag
from dlvr_plugin.inference.bundled_models import DEFAULT_MODEL, bundled_models
from dlvr_plugin.options.arguments import input_path, input_text


def add_parser(commands: Any) -> None:
    """Add the subcommand to those of ``dlvr``."""
    parser = commands.add_parser(
        'restore',
        help='restore videos and folders of frames by a trained network',
        description='Restore videos, folders of frames and LMDBs, of any length. Work is kept while it goes on: after '
        'a stop of any kind, the same command goes on where it was.',
    )
    parser.set_defaults(given={})
    parser.add_argument(
        'inputs', type=input_text, nargs='+', metavar='INPUT', help='video, folder of frames, LMDB, or folder of these'
    )
    parser.add_argument(
        '-o',
        '--out',
        type=Path,
        metavar='OUT',
        help='a video (NAME.mp4, .mkv, .mov), a new folder for frames, or an existing folder to write into '
        '(default: INPUT_x4 next to each input for a 4x model; INPUT_restored if the size does not change)',
    )
    parser.add_argument(
        '--model',
        action=RecordValues,
        metavar='FILE|NAME',
        default=DEFAULT_MODEL,
        help='checkpoint of a generator, or the name of one that comes with this package: '
        f'{", ".join(bundled_models())} (default: %(default)s)',
    )
    parser.add_argument(
        '--opt',
        action=RecordValues,
        type=input_path,
        metavar='YML',
        help='option file with network_g, if the checkpoint does not say which network it holds',
    )
    parser.add_argument(
        '--blend',
        action=RecordValues,
        type=input_path,
        metavar='FILE',
        help='another checkpoint of the same network, which --strength mixes with, instead of with the input',
    )
    add_import_flag(parser)
    parser.add_argument(
        '--write',
        choices=('video', 'frames', 'both'),
        help='what to write (default: by the name of OUT, else like the input)',
    )
    parser.add_argument(
        '--force', action='store_true', help='overwrite earlier results of this command; other files are never replaced'
    )
    _add_choice(parser.add_argument_group('what is restored'))
    _add_network(parser.add_argument_group('how the network is run'))
    _add_output(parser.add_argument_group('how results are written'))
    _add_work(parser.add_argument_group('how the work is done'))


def _add_choice(group: argparse._ArgumentGroup) -> None:
    group.add_argument('--start', metavar='POS', help='first frame: its number (from 0), or a time (90s, 1:30)')
    group.add_argument('--end', metavar='POS', help='frame after the last one: its number, or a time')
    group.add_argument(
        '--fps',
        action=RecordValues,
        default='24',
        metavar='N',
        help='frame rate of a video made from a folder or an LMDB (default: 24)',
    )
    group.add_argument(
        '--deinterlace', action='store_true', help='deinterlace interlaced video, even if it is not flagged'
    )
    group.add_argument(
        '--field-order',
        choices=('tff', 'bff'),
        help='top or bottom field first, for --deinterlace (default: detect it)',
    )
    group.add_argument('--tonemap', action='store_true', help='convert HDR video (HLG, PQ) to BT.709')
    group.add_argument('--allow-cut-videos', action='store_true', help='restore the readable part of damaged videos')
    group.add_argument(
        '--scene-threshold',
        type=float,
        default=27.0,
        metavar='X',
        help='change of the picture that counts as a cut; 0: no cuts (default: 27)',
    )


def _add_network(group: argparse._ArgumentGroup) -> None:
    group.add_argument(
        '--tile',
        default='auto',
        metavar='N',
        help='size of tiles in input pixels; 0: whole frames; auto: by the free memory (default: auto)',
    )
    group.add_argument(
        '--tile-overlap', type=int, metavar='N', help='overlap of tiles in pixels (default: measured for the network)'
    )
    group.add_argument('--bf16', action='store_true', help='compute in bfloat16')
    group.add_argument('--compile', action='store_true', help='compile the network')
    group.add_argument(
        '--engine',
        choices=('auto', 'torch', 'openvino'),
        default='auto',
        help='what runs the network; auto: OpenVINO where installed and faster, on a CPU, else PyTorch (default: auto)',
    )
    group.add_argument(
        '--padding',
        choices=('replicate', 'reflection', 'reflection_circle', 'circle'),
        default='replicate',
        help='frames beyond the ends of a scene, for networks of windows (default: replicate)',
    )
    group.add_argument(
        '--chunk', type=int, default=30, metavar='N', help='frames at a time, for networks of clips (default: 30)'
    )
    group.add_argument(
        '--chunk-overlap', type=int, default=10, metavar='N', help='frames beside a chunk, on each side (default: 10)'
    )


def _add_output(group: argparse._ArgumentGroup) -> None:
    group.add_argument(
        '--strength',
        action=RecordValues,
        type=float,
        default=1.0,
        metavar='S',
        help='strength of the effect, 0 to 1, by mixing with the enlarged input (default: 1)',
    )
    group.add_argument('--outscale', type=float, metavar='X', help='size of the result, as a factor of the input')
    group.add_argument(
        '--codec',
        choices=('x264', 'x265', 'av1', 'ffv1'),
        help='video codec (default: x264, for more than 8 bits x265)',
    )
    group.add_argument('--quality', metavar='N', help='constant rate factor, lower is better; or lossless')
    group.add_argument('--pixel-format', metavar='NAME', help='such as yuv420p10le (default: like the input)')
    group.add_argument(
        '--without',
        metavar='KINDS',
        help=f'leave streams of the input out of the video: {", ".join(KINDS)}, with commas between several',
    )
    group.add_argument('--bits', type=int, choices=(8, 16), default=8, help='of frames (default: 8)')


def _add_work(group: argparse._ArgumentGroup) -> None:
    group.add_argument(
        '--devices', metavar='A,B', help='cpu, cuda, or several: cuda:0,cuda:1 (default: cuda if there is a GPU)'
    )
    group.add_argument(
        '--share',
        metavar='I/N',
        help='do part I of N, on machines that share a disk; the last to finish writes the result',
    )
    group.add_argument(
        '--segment', type=int, default=100, metavar='N', help='frames that are kept at a time (default: 100)'
    )
    group.add_argument(
        '--preview',
        type=int,
        metavar='N',
        help='restore N frames only, and compare them before and after on a page, OUT_preview/index.html',
    )


def run(args: argparse.Namespace) -> int:
    """Restore all inputs, one after the other; one that cannot be restored does not keep the others from it."""
    from dlvr_plugin.cli.restore_flags import read_request
    from dlvr_plugin.restoration.batch import restore

    return int(restore(read_request(args)) > 0)
