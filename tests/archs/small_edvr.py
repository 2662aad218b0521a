"""Small EDVR networks, and BasicSR's own forward pass as their reference."""

import inspect

import torch
from basicsr.archs.edvr_arch import EDVR

SMALL = {'num_feat': 8, 'num_frame': 5, 'deformable_groups': 2, 'num_extract_block': 1, 'num_reconstruct_block': 1}
NETWORKS = {
    'with TSA': SMALL,
    'without TSA': {**SMALL, 'with_tsa': False},
    'first frame': {**SMALL, 'center_frame_idx': 0},
    'predeblur': {**SMALL, 'with_predeblur': True},
    'high-resolution input': {**SMALL, 'with_predeblur': True, 'hr_in': True},
    'EDVR-M': {},
}
host_forward = inspect.unwrap(EDVR.forward)


def build(**arguments):
    """Build an EDVR with offsets of a few pixels instead of the initial zeros."""
    torch.manual_seed(0)
    net = EDVR(**arguments)
    for name, parameter in net.named_parameters():
        if name.endswith('conv_offset.weight'):
            torch.nn.init.normal_(parameter, std=0.2)
    return net
