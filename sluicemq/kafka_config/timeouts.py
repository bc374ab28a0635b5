"""The one policy for waiting on Kafka: slow is not down (I17).

* A broker has `KafkaConnection.timeout_ms` for each answer. Only then is its connection closed, which is how a client
  leaves a frozen broker. No request is repeated or abandoned sooner.
* Any other limit is `RoundTrip.limit`: its value on a quick Kafka, extended by the measured round trip, and by the
  pause that a broker's quota imposes.
* Work that is expensive to repeat, such as a transaction, gets `RoundTrip.patience`, which outlasts a failover.
* A retry follows `Backoff`, and uses the same clients.
"""

from __future__ import annotations

import random
import statistics
import time
from collections import deque
from functools import lru_cache

from sluicemq.kafka_config.connection import Kafka, KafkaConnection, resolve

START_SECONDS = 30.0
"""How long a starting component waits for a Kafka that does not answer."""
CONNECT_ROUND_TRIPS = 20
"""What a new client may need for its first result: two connections with TLS and SCRAM, and the metadata."""
SLOW_SECONDS = 0.5
"""The round trip from which Kafka is reported as slow."""

_SAMPLES = 5  # their median ignores a single answer that waited for a connection or a failover


class RoundTrip:
    """How long Kafka takes to answer this process. Any thread may use it."""

    def __init__(self, request_seconds: float) -> None:
        self.request_seconds = request_seconds
        """How long a broker may take to answer one request."""
        self._samples: deque[float] = deque(maxlen=_SAMPLES)
        self._median = 0.0
        self._pause = self._pause_counts_until = 0.0

    def observe(self, seconds: float) -> None:
        """Record how long an answered request took. An unanswered one says nothing: its broker may be frozen."""
        self._samples.append(min(seconds, self.request_seconds))
        self._median = statistics.median_low(self._samples.copy())

    def observe_throttle(self, seconds: float) -> None:
        """Record that a broker's quota holds requests back for so long."""
        self._pause = max(self.throttle_seconds, seconds)
        answered_by = time.monotonic() + seconds + self.request_seconds
        self._pause_counts_until = max(self._pause_counts_until, answered_by)

    @property
    def throttle_seconds(self) -> float:
        """The longest pause while a quota keeps applying; else 0."""
        return self._pause if time.monotonic() < self._pause_counts_until else 0.0

    @property
    def seconds(self) -> float:
        """The median of the latest answers; 0 before the first."""
        return self._median

    @property
    def is_slow(self) -> bool:
        """Whether operators should be told."""
        return self.seconds >= SLOW_SECONDS

    def limit(self, seconds: float, round_trips: float = 4) -> float:
        """A limit of `seconds` on a quick Kafka, extended for work that takes up to this many serial requests.

        Evaluate it while waiting, not once before, so that it follows a Kafka that slows down meanwhile.
        """
        return seconds + round_trips * self.seconds + self.throttle_seconds

    def patience(self, round_trips: float = 4) -> float:
        """A limit that lets one request time out at a frozen broker, and succeed at its successor."""
        return self.limit(2 * self.request_seconds, round_trips)


def round_trip(kafka: Kafka) -> RoundTrip:
    """This process's measurement for a cluster. Offset queries, the topic listing and the appender feed it."""
    return _round_trip(resolve(kafka))


@lru_cache(maxsize=64)
def _round_trip(connection: KafkaConnection) -> RoundTrip:
    return RoundTrip(connection.timeout_ms / 1_000)


class Backoff:
    """Pauses that double after each failure. Jitter keeps the nodes of a cluster from retrying together."""

    def __init__(self, first: float = 0.1, longest: float = 3.0) -> None:
        self._first = first
        self._longest = longest
        self._next = first

    def pause(self) -> float:
        """Seconds to wait after a failure."""
        seconds = self._next
        self._next = min(2 * self._next, self._longest)
        return random.uniform(seconds / 2, seconds)  # noqa: S311  # nosec B311

    def reset(self) -> None:
        """An attempt has succeeded."""
        self._next = self._first
