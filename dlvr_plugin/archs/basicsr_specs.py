"""Input and output shapes supported by the BasicSR 1.4.2 architectures, verified by running each network."""

from collections.abc import Mapping
from typing import Any

from dlvr_plugin.archs.edvr_parts import EDVR_PARTS
from dlvr_plugin.archs.spec import SPECS_BY_NAME, ArchSpec, Layers, Number

Arguments = Mapping[str, Any]

UPSAMPLER = ('upconv1', 'upconv2', 'conv_hr', 'conv_last')
BASICVSR_RECONSTRUCTION = ('fusion', *UPSAMPLER)


def _window_of_swinir(arguments: Arguments) -> int:
    """Return SwinIR's effective attention window size: the smaller of ``window_size`` and ``img_size``."""
    size = arguments['img_size']
    return min(arguments['window_size'], *(size if isinstance(size, (list, tuple)) else (size,)))


def _frame_arch(scale: Number, multiple: Number = 1, *, last: Layers) -> ArchSpec:
    return ArchSpec(
        takes='frame', gives='frame', scale=scale, multiple=multiple, channels_last=True, reconstruction=last
    )


def _clip_arch(
    smallest: Number, *, last: Layers, scale: Number = 4, multiple: Number = 1, min_frames: Number = 1
) -> ArchSpec:
    return ArchSpec(
        takes='clip',
        gives='clip',
        scale=scale,
        multiple=multiple,
        smallest=smallest,
        min_frames=min_frames,
        is_recurrent=True,
        reconstruction=last,
    )


# Keyed by name to avoid importing the architectures, because forks often delete the ones they do not use.
_SPECS: dict[str, ArchSpec] = {
    # SPyNet resizes frames to a multiple of 32, then downsamples them by 2 five times.
    'basicvsr_arch.BasicVSR': _clip_arch(33, last=BASICVSR_RECONSTRUCTION),
    # Keyframe features use two neighbors on each side, mirrored at the ends of the clip.
    'basicvsr_arch.IconVSR': _clip_arch(
        33, last=UPSAMPLER, min_frames=lambda arguments: 2 * arguments['temporal_padding'] + 1
    ),
    'basicvsrpp_arch.BasicVSRPlusPlus': _clip_arch(
        lambda arguments: 64 if arguments['is_low_res_input'] else 256,
        last=('reconstruction', *UPSAMPLER),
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
    'edsr_arch.EDSR': _frame_arch('upscale', last=('upsample', 'conv_last')),
    'rcan_arch.RCAN': _frame_arch('upscale', last=('upsample', 'conv_last')),
    'srresnet_arch.MSRResNet': _frame_arch('upscale', last=UPSAMPLER),
    'srvgg_arch.SRVGGNetCompact': _frame_arch(
        'upscale', last=lambda arguments: [f'body.{2 * arguments["num_conv"] + index}' for index in range(3)]
    ),
    'ecbsr_arch.ECBSR': _frame_arch(
        'scale', last=lambda arguments: [f'backbone.{arguments["num_block"] + index}' for index in range(2)]
    ),
    'ridnet_arch.RIDNet': _frame_arch(1, last=('tail',)),
    # RRDBNet always upsamples by 4. For scales 2 and 1, it applies pixel unshuffle to the input first.
    'rrdbnet_arch.RRDBNet': _frame_arch(
        lambda arguments: arguments['scale'] if arguments['scale'] in (1, 2) else 4,
        lambda arguments: {1: 4, 2: 2}.get(arguments['scale'], 1),
        last=('conv_up*', 'conv_hr', 'conv_last'),
    ),
    'swinir_arch.SwinIR': _frame_arch(
        lambda arguments: arguments['upscale'] if arguments['upsampler'] else 1,
        _window_of_swinir,
        last=('*upsample', 'conv_up*', 'conv_hr', 'conv_last'),
    ),
}

SPECS_BY_NAME.update({f'basicsr.archs.{name}': spec for name, spec in _SPECS.items()})
