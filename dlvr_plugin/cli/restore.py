"""``dlvr restore``: restore videos and frame folders with a trained model."""

import argparse
from pathlib import Path
from typing import Any

from dlvr_plugin.cli.arguments import add_video_flags
from dlvr_plugin.cli.main import RecordValues
from dlvr_plugin.core.choices import DEFAULT_STEADY_STRENGTH, KINDS
from dlvr_plugin.core.user_modules import add_import_flag
from dlvr_plugin.options.arguments import input_path, input_text, input_weights
from dlvr_plugin.tools.engine.bundled_models import DEFAULT_MODEL, DEFAULT_X2_MODEL


def add_parser(commands: Any) -> None:
    """Add the ``restore`` subcommand to the ``dlvr`` parser."""
    parser = commands.add_parser(
        'restore',
        help='restore videos and frame folders with a trained model',
        description='Restore videos, images, frame folders and LMDB datasets. There is no limit on the video length. '
        'Progress is saved automatically. If the job is interrupted, run the same command again to resume it.',
    )
    parser.set_defaults(given={})
    parser.add_argument(
        'inputs',
        type=input_text,
        nargs='+',
        metavar='INPUT',
        help='video file, image, frame folder, LMDB dataset, folder of videos or clips, or a quoted glob pattern such '
        'as "clips/*.mp4"',
    )
    _add_main(parser.add_argument_group('main options'))
    _add_model(parser.add_argument_group('model options'))
    _add_input(parser.add_argument_group('input options'))
    _add_output(parser.add_argument_group('output options'))
    _add_network(parser.add_argument_group('inference options'))
    _add_work(parser.add_argument_group('job options'))


def _add_main(group: argparse._ArgumentGroup) -> None:
    group.add_argument(
        '-o',
        '--out',
        type=Path,
        metavar='OUT',
        help='output video (NAME.mp4, .mkv, .mov), a new folder for frames, or an existing folder to write into '
        '(default: INPUT_x4 next to each input for a 4x model; INPUT_restored if the size does not change)',
    )
    group.add_argument(
        '--model',
        action=RecordValues,
        metavar='FILE|NAME',
        default=DEFAULT_MODEL,
        help='checkpoint, ONNX file, or one of the names that dlvr models lists (default: %(default)s, or '
        f'{DEFAULT_X2_MODEL} if the output is at most twice as large as the input)',
    )
    group.add_argument(
        '--height',
        type=_height,
        metavar='N',
        help='output height in pixels, such as 1080; the width follows from the aspect ratio',
    )
    group.add_argument(
        '--steady',
        action=argparse.BooleanOptionalAction,
        help='remove the flicker of a single-image model (default: on for the default and downloadable models, '
        'otherwise off)',
    )
    group.add_argument(
        '--preview',
        type=int,
        metavar='N',
        help='restore only N sample frames and write a before/after comparison to OUT_preview/index.html',
    )


def _height(text: str) -> int:
    try:
        return int(text.lower().removesuffix('p'))
    except ValueError as error:
        raise argparse.ArgumentTypeError(f'must be a number of pixels, such as 1080 or 1080p, got {text!r}') from error


def _add_model(group: argparse._ArgumentGroup) -> None:
    group.add_argument(
        '--strength',
        action=RecordValues,
        type=float,
        default=1.0,
        metavar='S',
        help='restoration strength between 0 and 1; values below 1 blend the output with the upscaled input (default: '
        '1)',
    )
    group.add_argument(
        '--steady-strength',
        type=float,
        metavar='S',
        help='strength of the flicker removal, greater than 0 and at most 1; implies --steady (default: '
        f'{DEFAULT_STEADY_STRENGTH})',
    )
    group.add_argument(
        '--opt',
        action=RecordValues,
        type=input_path,
        metavar='YML',
        help='option file with a network_g section, needed if the architecture cannot be detected from the checkpoint',
    )
    group.add_argument(
        '--blend',
        action=RecordValues,
        type=input_weights,
        metavar='FILE',
        help='second checkpoint of the same architecture to interpolate with; if set, --strength interpolates the '
        'model weights instead of blending the output with the input',
    )
    add_import_flag(group)


def _add_input(group: argparse._ArgumentGroup) -> None:
    group.add_argument(
        '--start', metavar='POS', help='first frame to restore, as a zero-based frame number or a time (90s, 1:30)'
    )
    group.add_argument(
        '--end', metavar='POS', help='end of the range to restore (exclusive), as a frame number or a time'
    )
    group.add_argument(
        '--fps',
        action=RecordValues,
        default='24',
        metavar='N',
        help='frame rate of the output video if the input is a frame folder or an LMDB dataset (default: 24)',
    )
    add_video_flags(group)
    group.add_argument(
        '--scene-threshold',
        type=float,
        default=27.0,
        metavar='X',
        help='frame difference threshold for scene cut detection; 0 disables it (default: 27)',
    )


def _add_network(group: argparse._ArgumentGroup) -> None:
    group.add_argument(
        '--tile',
        default='auto',
        metavar='N',
        help='tile size in input pixels; 0 disables tiling, and auto picks a size based on available memory (default: '
        'auto)',
    )
    group.add_argument(
        '--tile-overlap',
        type=int,
        metavar='N',
        help='overlap between adjacent tiles in input pixels (default: determined automatically for the model)',
    )
    group.add_argument('--bf16', action='store_true', help='run inference in bfloat16 mixed precision')
    group.add_argument('--fp16', action='store_true', help='run inference in float16, for GPUs without bfloat16')
    group.add_argument('--compile', action='store_true', help='compile the network with torch.compile')
    group.add_argument(
        '--engine',
        choices=('auto', 'torch', 'openvino', 'winograd'),
        default='auto',
        help='inference backend; on a CPU, auto selects winograd for wide convolutions if the CPU has only AVX2, and '
        'for long jobs the winner of a short timing: torch, winograd or, if installed, openvino (default: auto)',
    )
    group.add_argument(
        '--padding',
        choices=('replicate', 'reflection', 'reflection_circle', 'circle'),
        default='replicate',
        help='temporal padding at scene boundaries for sliding-window models such as EDVR (default: replicate)',
    )
    group.add_argument(
        '--chunk',
        type=int,
        default=30,
        action=RecordValues,
        metavar='N',
        help='restore chunks of N frames without fading, for whole-clip models such as BasicVSR (default: short '
        'windows that fade into each other, or 30 with --chunk-overlap)',
    )
    group.add_argument(
        '--chunk-overlap',
        type=int,
        default=10,
        action=RecordValues,
        metavar='N',
        help='number of extra context frames before and after each chunk of frames (see --chunk; default: 10)',
    )


def _add_output(group: argparse._ArgumentGroup) -> None:
    group.add_argument(
        '--write',
        choices=('video', 'frames', 'both'),
        help='write a video, PNG frames, or both (default: inferred from OUT, otherwise the same type as the input)',
    )
    group.add_argument(
        '--force',
        action='store_true',
        help='overwrite unchanged outputs of dlvr restore, and move edited ones and surplus frames to NAME_kept; other '
        'files are never replaced',
    )
    group.add_argument(
        '--size',
        metavar='WxH',
        help='largest output size, such as 1920x1080; the frame is scaled to fit and keeps its aspect ratio',
    )
    group.add_argument(
        '--outscale', type=float, metavar='X', help="final upscaling factor of the output (default: the model's scale)"
    )
    group.add_argument(
        '--codec',
        metavar='NAME',
        help='video encoder: x264, x265, av1, ffv1, or the FFmpeg name of another encoder, such as h264_nvenc '
        '(default: x264, or x265 for bit depths above 8)',
    )
    group.add_argument(
        '--quality',
        metavar='N',
        help='video quality, such as a CRF (lower is better; the scale depends on --codec), or "lossless"',
    )
    group.add_argument(
        '--pixel-format', metavar='NAME', help='output pixel format, such as yuv420p10le (default: same as the input)'
    )
    group.add_argument(
        '--without',
        metavar='KINDS',
        help=f'comma-separated stream types to omit from the output video: {", ".join(KINDS)}',
    )
    group.add_argument(
        '--bits',
        type=int,
        choices=(8, 16),
        help='bit depth of the output PNG frames (default: 16 if the input has more than 8 bits, otherwise 8)',
    )


def _add_work(group: argparse._ArgumentGroup) -> None:
    group.add_argument(
        '--devices',
        metavar='A,B',
        help='devices to run on: cpu, cuda, mps, dml (DirectML, for ONNX), or a list such as '
        'cuda:0,cuda:1 (default: a GPU if available)',
    )
    group.add_argument(
        '--share',
        metavar='I/N',
        help='split the job into N shards and process shard I on this machine; all machines need a shared file '
        'system, and the last one to finish writes the output',
    )
    group.add_argument(
        '--segment', type=int, default=100, metavar='N', help='save progress every N frames (default: 100)'
    )


def run(args: argparse.Namespace) -> int:
    """Restore all inputs in order, continuing after failures. Return 1 if any input failed, otherwise 0."""
    from dlvr_plugin.basicsr_integration import apply_patches
    from dlvr_plugin.cli.restore_flags import read_request
    from dlvr_plugin.tools.restoration.batch import restore

    apply_patches()
    return int(restore(read_request(args)) > 0)
