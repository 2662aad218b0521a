"""Lets a run continue if one of its checks fails with an exception of its own."""

from collections.abc import Iterator
from contextlib import contextmanager

from dlvr_plugin.core.basicsr_api import get_logger


@contextmanager
def skipped_on_error(subject: str, *intended: type[Exception]) -> Iterator[None]:
    """Skip a part of the check if it fails, because the run itself may work."""
    try:
        yield
    except intended:
        raise
    except Exception as error:
        get_logger().info(f'The start check skips {subject}: {error!r:.200}')
