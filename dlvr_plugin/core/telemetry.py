"""A helper for disabling telemetry in third-party dependencies."""

import os

_OPT_OUTS = ('OPENVINO_TELEMETRY_OPTOUT', 'ORT_DISABLE_TELEMETRY')


def disable_telemetry() -> None:
    """Disable OpenVINO and ONNX Runtime telemetry, unless the user has set the corresponding environment variables.

    Both libraries read the environment when they are imported, and child processes inherit it.
    """
    for name in _OPT_OUTS:
        os.environ.setdefault(name, '1')
