"""Network architectures for video restoration.

This package also describes the input and output shapes that each architecture supports, including BasicSR's.
"""

from dlvr_plugin.archs import basicsr_specs  # noqa: F401  # registers the specs of BasicSR's architectures
from dlvr_plugin.archs.basicvsr_head_arch import BasicVSRHead
from dlvr_plugin.archs.dbn_arch import DBN
from dlvr_plugin.archs.enhancenet_arch import EnhanceNet
from dlvr_plugin.archs.footagenet_arch import FootageNet
from dlvr_plugin.archs.frnet_arch import FRNet
from dlvr_plugin.archs.loss_net_t_arch import LossNetT, TextureNetT
from dlvr_plugin.archs.realbasicvsr_arch import RealBasicVSR
from dlvr_plugin.archs.rrn_arch import RRN
from dlvr_plugin.archs.spandrel_net import SpandrelNet
from dlvr_plugin.archs.spec import ArchSpec, NetworkSpec, register_spec, spec_of
from dlvr_plugin.archs.steadynet_arch import SteadyNet
from dlvr_plugin.archs.stfan_arch import STFAN
from dlvr_plugin.archs.strcnn_arch import STRCNN
from dlvr_plugin.method.paper.loss_network import JointPass, LossNetwork

__all__ = [
    'DBN',
    'RRN',
    'STFAN',
    'STRCNN',
    'ArchSpec',
    'BasicVSRHead',
    'EnhanceNet',
    'FRNet',
    'FootageNet',
    'JointPass',
    'LossNetT',
    'LossNetwork',
    'NetworkSpec',
    'RealBasicVSR',
    'SpandrelNet',
    'SteadyNet',
    'TextureNetT',
    'register_spec',
    'spec_of',
]
