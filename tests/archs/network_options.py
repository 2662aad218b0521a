"""Options that build small versions of the architectures."""

GENERATORS = {
    'FRNet': {'type': 'FRNet', 'num_feat': 4, 'num_block': 1},
    'FRNet BI': {'type': 'FRNet', 'num_feat': 4, 'num_block': 1, 'degradation': 'BI', 'upscale': 2},
    'FRNet as TensorFlow': {'type': 'FRNet', 'num_feat': 4, 'num_block': 1, 'tf_semantics': True},
    'RRN': {'type': 'RRN', 'num_feat': 4, 'num_block': 1},
    'RRN with published settings': {'type': 'RRN', 'num_feat': 4, 'num_block': 1, 'upscale': 2, 'value_range': 255},
    'SteadyNet': {'type': 'SteadyNet', 'num_feat': 4, 'num_block': 1},
    'FootageNet': {'type': 'FootageNet', 'num_feat': 4},
    'FootageNet x2': {'type': 'FootageNet', 'num_feat': 4, 'upscale': 2},
    'STFAN': {'type': 'STFAN', 'num_feat': 4, 'detach': False},
    'STRCNN': {'type': 'STRCNN', 'num_feat': 4, 'num_block': 1},
    'STRCNN as ESTRNN': {'type': 'STRCNN', 'num_feat': 4, 'num_block': 1, 'border': 'kept'},
    'STRCNN without batch norm': {'type': 'STRCNN', 'num_feat': 4, 'num_block': 1, 'batch_norm': False},
    'DBN': {'type': 'DBN', 'num_feat': 2},
    'DBN without sigmoid': {'type': 'DBN', 'num_feat': 2, 'sigmoid': False},
    'EnhanceNet': {'type': 'EnhanceNet', 'num_feat': 4, 'num_block': 1},
    'EnhanceNet as TensorFlow': {'type': 'EnhanceNet', 'num_feat': 4, 'num_block': 1, 'tf_semantics': True},
}
EDVR = {'type': 'EDVR', 'num_feat': 8, 'num_frame': 3, 'deformable_groups': 2, 'num_extract_block': 1}
EDVR['num_reconstruct_block'] = 1
IMAGE = {'num_in_ch': 3, 'num_out_ch': 3, 'num_feat': 16, 'num_block': 1}
RRDB = {'type': 'RRDBNet', **IMAGE, 'num_grow_ch': 2}
SWINIR = {'type': 'SwinIR', 'img_size': 16, 'embed_dim': 6, 'depths': (2,), 'num_heads': (1,), 'window_size': 4}
ICON = {'type': 'IconVSR', 'num_feat': 16, 'num_block': 1}
PLUS_PLUS = {'type': 'BasicVSRPlusPlus', 'mid_channels': 4, 'num_blocks': 1}

# Network options, scale, size multiple, and minimum size.
NETWORKS = [
    ({'type': 'BasicVSR', 'num_feat': 4, 'num_block': 1}, 4, 1, 33),
    (ICON, 4, 1, 33),
    ({**ICON, 'temporal_padding': 3}, 4, 1, 33),
    (PLUS_PLUS, 4, 1, 64),
    ({**PLUS_PLUS, 'is_low_res_input': False}, 1, 4, 256),
    (EDVR, 4, 4, 1),
    ({**EDVR, 'num_frame': 5, 'with_predeblur': True}, 4, 4, 1),
    ({**EDVR, 'with_predeblur': True, 'hr_in': True}, 1, 16, 1),
    ({'type': 'DUF', 'num_layer': 16}, 4, 1, 1),
    ({'type': 'TOFlow'}, 1, 16, 1),
    ({'type': 'EDSR', **IMAGE}, 4, 1, 1),
    ({'type': 'RCAN', **IMAGE, 'num_group': 1, 'upscale': 2}, 2, 1, 1),
    ({'type': 'MSRResNet', 'num_feat': 4, 'num_block': 1, 'upscale': 2}, 2, 1, 1),
    ({'type': 'SRVGGNetCompact', 'num_feat': 4, 'num_conv': 1}, 4, 1, 1),
    (
        {'type': 'ECBSR', 'num_in_ch': 3, 'num_out_ch': 3, 'num_block': 1, 'num_channel': 4}
        | {'with_idt': True, 'act_type': 'prelu', 'scale': 2},
        2,
        1,
        1,
    ),
    ({'type': 'RIDNet', 'in_channels': 3, 'mid_channels': 16, 'out_channels': 3, 'num_block': 1}, 1, 1, 1),
    (RRDB, 4, 1, 1),
    ({**RRDB, 'scale': 3}, 4, 1, 1),
    ({**RRDB, 'scale': 2}, 2, 2, 1),
    ({**RRDB, 'scale': 1}, 1, 4, 1),
    ({**SWINIR, 'upscale': 2, 'upsampler': 'pixelshuffle'}, 2, 4, 1),
    ({**SWINIR, 'upscale': 3, 'upsampler': 'pixelshuffledirect'}, 3, 4, 1),
    ({**SWINIR, 'upscale': 4, 'upsampler': 'nearest+conv'}, 4, 4, 1),
    ({**SWINIR, 'upscale': 2}, 1, 4, 1),  # without an upsampler it keeps the size
    ({**SWINIR, 'img_size': 2, 'upscale': 2, 'upsampler': 'pixelshuffle'}, 2, 2, 1),
]
