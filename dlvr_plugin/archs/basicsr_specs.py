"""Input and output shapes supported by the BasicSR 1.4.2 architectures, verified by running each network."""

from collections.abc import Mapping
from functools import partial
from typing import Any

from dlvr_plugin.archs.edvr_parts import EDVR_PARTS
from dlvr_plugin.archs.spec import SPECS_BY_NAME, ArchSpec

Arguments = Mapping[str, Any]

UPSAMPLER = ('upconv1', 'upconv2', 'conv_hr', 'conv_last')
BASICVSR_RECONSTRUCTION = ('fusion', *UPSAMPLER)


def _window_of_swinir(arguments: Arguments) -> int:
    """Return SwinIR's effective attention window size: the smaller of ``window_size`` and ``img_size``."""
    size = arguments['img_size']
    return min(arguments['window_size'], *(size if isinstance(size, (list, tuple)) else (size,)))


_frame_arch = partial(ArchSpec, takes='frame', gives='frame', channels_last=True)
_clip_arch = partial(ArchSpec, takes='clip', gives='clip', scale=4, is_recurrent=True)

# Keyed by name to avoid importing the architectures, because forks often delete the ones they do not use.
_SPECS: dict[str, ArchSpec] = {
    # SPyNet resizes frames to a multiple of 32, then downsamples them by 2 five times.
    'basicvsr_arch.BasicVSR': _clip_arch(smallest=33, reconstruction=BASICVSR_RECONSTRUCTION),
    # Keyframe features use two neighbors on each side, mirrored at the ends of the clip.
    'basicvsr_arch.IconVSR': _clip_arch(
        smallest=33, reconstruction=UPSAMPLER, min_frames=lambda arguments: 2 * arguments['temporal_padding'] + 1
    ),
    'basicvsrpp_arch.BasicVSRPlusPlus': _clip_arch(
        smallest=lambda arguments: 64 if arguments['is_low_res_input'] else 256,
        reconstruction=('reconstruction', *UPSAMPLER),
        scale=lambda arguments: 4 if arguments['is_low_res_input'] else 1,
        multiple=lambda arguments: 1 if arguments['is_low_res_input'] else 4,
    ),
    'edvr_arch.EDVR': ArchSpec(
        takes='window',
        gives='frame',
        scale=lambda arguments: 1 if arguments['hr_in'] else 4,
        num_frame='num_frame',
        multiple=lambda arguments: 16 if arguments['hr_in'] else 4,
        parts=EDVR_PARTS,
        center='center_frame_idx',
        reconstruction=('fusion', 'reconstruction', *UPSAMPLER),
    ),
    'duf_arch.DUF': ArchSpec(takes='window', gives='frame', scale='scale', num_frame=7, reconstruction=('conv3d_*',)),
    'tof_arch.TOFlow': ArchSpec(takes='window', gives='frame', num_frame=7, multiple=16, reconstruction=('conv_*',)),
    'edsr_arch.EDSR': _frame_arch(scale='upscale', reconstruction=('upsample', 'conv_last')),
    'rcan_arch.RCAN': _frame_arch(scale='upscale', reconstruction=('upsample', 'conv_last')),
    'srresnet_arch.MSRResNet': _frame_arch(scale='upscale', reconstruction=UPSAMPLER),
    'srvgg_arch.SRVGGNetCompact': _frame_arch(
        scale='upscale',
        reconstruction=lambda arguments: [f'body.{2 * arguments["num_conv"] + index}' for index in range(3)],
    ),
    'ecbsr_arch.ECBSR': _frame_arch(
        scale='scale',
        reconstruction=lambda arguments: [f'backbone.{arguments["num_block"] + index}' for index in range(2)],
    ),
    'ridnet_arch.RIDNet': _frame_arch(scale=1, reconstruction=('tail',)),
    # RRDBNet always upsamples by 4. For scales 2 and 1, it applies pixel unshuffle to the input first.
    'rrdbnet_arch.RRDBNet': _frame_arch(
        scale=lambda arguments: arguments['scale'] if arguments['scale'] in (1, 2) else 4,
        multiple=lambda arguments: {1: 4, 2: 2}.get(arguments['scale'], 1),
        reconstruction=('conv_up*', 'conv_hr', 'conv_last'),
    ),
    'swinir_arch.SwinIR': _frame_arch(
        scale=lambda arguments: arguments['upscale'] if arguments['upsampler'] else 1,
        multiple=_window_of_swinir,
        reconstruction=('*upsample', 'conv_up*', 'conv_hr', 'conv_last'),
    ),
}

SPECS_BY_NAME.update({f'basicsr.archs.{name}': spec for name, spec in _SPECS.items()})
