import logging

import pytest

from tests.basicsr_integration.conftest import entry_point, pipeline, python  # noqa: F401
from tests.runs.checks.workspace import real_data  # noqa: F401


@pytest.fixture
def problems(host_log):
    """The warnings and errors in the log, except for the routine ones of BasicSR's models."""
    messages = []
    handler = logging.Handler(logging.WARNING)
    handler.emit = lambda record: record.module.endswith('base_model') or messages.append(record.getMessage())
    logging.getLogger('basicsr').addHandler(handler)
    return messages
