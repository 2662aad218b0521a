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
