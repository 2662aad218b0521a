"""Validation of the ``dlvr restore`` flags that have a different meaning, or none, for an ONNX model."""

import argparse

from dlvr_plugin.cli.arguments import reject_unused
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.tools.engine.onnx_network import check_onnx_device
from dlvr_plugin.weights.model_zoo import is_onnx


def read_onnx_flags(args: argparse.Namespace) -> list[str]:
    """Reject the flags that cannot apply to an ONNX model, and return the devices that ONNX Runtime must use.

    The list is empty if the model is not an ONNX file, or if ``--devices`` was not passed.

    Raises:
        UserError: A flag requires PyTorch weights, or ONNX Runtime does not support a device.
    """
    if not is_onnx(args.model):
        return []
    if args.blend is not None:
        raise InvalidValueError(
            f'--blend requires PyTorch weights, but {args.model} is an ONNX model. Remove --blend, so that --strength '
            'mixes the result with the upscaled input.'
        )
    reject_unused(args, 'bf16 fp16', f'the ONNX model {args.model} defines its own precision')
    reject_unused(args, 'compile engine', f'{args.model} runs with ONNX Runtime')
    reject_unused(args, 'opt', f'the ONNX model {args.model} contains its architecture')
    devices = [] if args.devices is None else args.devices.split(',')
    for name in devices:
        check_onnx_device(name)
    return devices
