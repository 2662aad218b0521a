"""Retries a download after a temporary failure."""

from collections.abc import Callable
from contextlib import suppress
from email.utils import parsedate_to_datetime
from http.client import HTTPException, IncompleteRead
from time import sleep, time
from typing import TypeVar
from urllib.error import HTTPError

from dlvr_plugin.core.basicsr_api import get_logger

_Result = TypeVar('_Result')
_DELAYS = (2, 10, 60)  # seconds before each retry
_LONGEST_DELAY = 600


def with_retries(download: Callable[[], _Result]) -> _Result:
    """Call ``download`` up to four times, honoring the server's ``Retry-After`` for up to ten minutes.

    Rate limits, server errors, and connections that stall or break are retried. A machine without network access
    fails at once. The last error is raised unchanged.
    """
    for attempt, default in enumerate(_DELAYS):
        try:
            return download()
        except (OSError, HTTPException, RuntimeError) as error:
            # torch.hub reports a truncated file as a hash mismatch. A second mismatch indicates a different file.
            may_succeed = attempt == 0 if isinstance(error, RuntimeError) else _is_temporary(error)
            if not may_succeed or (delay := _choose_delay(error, default)) > _LONGEST_DELAY:
                raise
            get_logger().warning(f'The download failed ({error}). Retrying in {delay:.0f} seconds.')
            sleep(delay)
    return download()


def _is_temporary(error: Exception) -> bool:
    if isinstance(error, HTTPError):
        return error.code in (408, 429, 500, 502, 503, 504)
    # A timeout while connecting, as behind a firewall, is wrapped in URLError.
    is_reset = isinstance(getattr(error, 'reason', error), (ConnectionResetError, ConnectionAbortedError))
    return is_reset or isinstance(error, (TimeoutError, IncompleteRead))


def _choose_delay(error: Exception, default: float) -> float:
    requested = (getattr(error, 'headers', None) or {}).get('Retry-After', '').strip()
    with suppress(ValueError):
        seconds = int(requested) if requested.isdecimal() else parsedate_to_datetime(requested).timestamp() - time()
        return max(seconds, 0)
    return default
