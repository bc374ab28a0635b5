"""Retries an operation while the store is unavailable."""

import logging
import threading
import time
from collections.abc import Callable

from sinks.errors import SinkStoppedError
from sluicemq.stores import StoreUnavailableError

PAUSE_SECONDS = 0.5
"""Delay between attempts."""
LOG_INTERVAL_SECONDS = 10.0
"""Interval between warnings during an outage."""

_log = logging.getLogger(__name__)


def retry_until_available[T](
    attempt: Callable[[], T], stopping: threading.Event, failed: Callable[[str], None] = lambda _: None
) -> T:
    """Retry until the store responds; `failed` receives the reason of each failed attempt.

    Raises:
        SinkStoppedError: The sink is stopping.
    """
    logged_at: float | None = None
    while not stopping.is_set():
        try:
            return attempt()
        except StoreUnavailableError as error:
            failed(str(error))
            if logged_at is None or time.monotonic() - logged_at > LOG_INTERVAL_SECONDS:
                logged_at = time.monotonic()
                _log.warning("Waiting for the store: %s", error)
        stopping.wait(PAUSE_SECONDS)
    raise SinkStoppedError("the sink was stopped while waiting for the store")
