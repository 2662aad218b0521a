"""Turns off the telemetry of dependencies."""

import os

_OPT_OUTS = ('OPENVINO_TELEMETRY_OPTOUT', 'ORT_DISABLE_TELEMETRY')


def disable_telemetry() -> None:
    """Opt out for OpenVINO and ONNX Runtime, unless the user has set their variables.

    Both libraries read the environment when they are imported, and child processes inherit it.
    """
    for name in _OPT_OUTS:
        os.environ.setdefault(name, '1')
