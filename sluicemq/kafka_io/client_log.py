"""Forwards librdkafka's log to Python's, without repeating a line for every client and connection attempt.

librdkafka queues its lines until the client is polled. So only clients that are polled regularly get `LOGGED`; others
get `QUIET`, and their callers see failures as exceptions.
"""

import logging
import re
import threading
import time
from collections.abc import Callable
from typing import Any

log = logging.getLogger(__name__)

SUPPRESS_SECONDS = 60.0
"""Identical lines from any client are suppressed for this long."""

_THREAD = re.compile(r"^\[thrd:[^]]*\]: ")
_FAILURE = re.compile(
    r"^(?:\w+://)?(?:\w+: )?(?:\w+://)?(?P<broker>[^/\s]+)(?:/\S+)?: (?P<cause>.*)$", re.DOTALL
)
_CIRCUMSTANCES = re.compile(r" \(after \d.*$|, \d+ identical error\(s\) suppressed.*$", re.DOTALL)
_CONNECT = re.compile(r"^Connect to \S+ failed: ")
_FENCED = re.compile(r"fenced|old epoch|operation in an invalid state", re.IGNORECASE)


class KafkaLog:
    """A thread-safe logger for librdkafka, shared by all clients of the process."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        """`clock` returns monotonic seconds."""
        self._clock = clock
        self._logged_at: dict[str, float] = {}
        self._lock = threading.Lock()

    def log(self, level: int, _form: str, facility: str, client: str, text: str) -> None:
        """Log a line, unless it was logged recently.

        Args:
            level: A Python logging level.
            _form: The format string, which is ignored.
            facility: librdkafka's category, such as `FAIL` for an unreachable broker.
            client: The client's name.
            text: The message.
        """
        text = _THREAD.sub("", text)
        if facility == "ERROR" and text.endswith("brokers are down"):
            return  # each broker's failure is already logged
        if facility in ("FATAL", "TXNERR") and _FENCED.search(text):
            level = logging.DEBUG  # usual after a new owner or a timeout; the caller gets an exception
        if facility == "FAIL" and (failed := _FAILURE.match(text)):
            level = logging.WARNING  # the client retries, so no data is lost
            cause = _CONNECT.sub("", _CIRCUMSTANCES.sub("", failed["cause"]))
            line = f"Kafka at {failed['broker']} cannot be used: {cause}; retrying"
        elif facility == "REQTMOUT" and (failed := _FAILURE.match(text)):
            level = logging.WARNING
            line = f"Requests to Kafka at {failed['broker']} timed out; retrying"
        else:
            line = f"Kafka client {client}: {text}"
        if self._is_new(line):
            log.log(level, "%s", line)

    def _is_new(self, line: str) -> bool:
        now = self._clock()
        with self._lock:
            if now - self._logged_at.get(line, -SUPPRESS_SECONDS) < SUPPRESS_SECONDS:
                return False
            self._logged_at = {
                logged: at for logged, at in self._logged_at.items() if now - at < SUPPRESS_SECONDS
            }
            self._logged_at[line] = now
            return True


LOGGED: dict[str, Any] = {"logger": KafkaLog(), "log_level": 6}
"""Settings for a client that is polled regularly."""
QUIET: dict[str, Any] = LOGGED | {"log_level": 2}
"""Settings for other clients: only fatal errors, which are too few to pile up until a poll or flush."""
