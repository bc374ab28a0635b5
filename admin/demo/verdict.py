"""Compares the messages that a subscriber received with those expected. No I/O."""

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import pairwise

from sluicemq.contracts.state_record import percentile
from sluicemq.formats.topics import matches


@dataclass(frozen=True, slots=True)
class Sent:
    """A message as it was published."""

    topic: str
    payload: bytes
    at: float
    """Seconds, on the same clock as `Arrival.at`."""


@dataclass(frozen=True, slots=True)
class Arrival:
    """A message as a subscriber received it."""

    topic: str
    payload: bytes
    qos: int
    at: float


@dataclass(frozen=True)
class SubscriptionResult:
    """The result for one subscription."""

    filter: str
    qos: int
    expected: int
    """Messages that match the filter."""
    delivered: int
    """Distinct expected messages received."""
    duplicates: int
    """Repeated deliveries."""
    late: int
    """First deliveries that were out of order within their topic."""
    wrong: int
    """Deliveries with an unexpected topic, payload or QoS."""
    latencies: Sequence[float] = field(default=(), repr=False)
    """Seconds from publishing to the first arrival, in normal operation; ascending."""
    note: str = ""
    """A label for the subscriber in the result table."""

    @property
    def missing(self) -> int:
        """The number of messages never received."""
        return self.expected - self.delivered

    @property
    def holds(self) -> bool:
        """Whether exactly the expected messages arrived, once each, in order and intact."""
        return not (self.missing or self.duplicates or self.late or self.wrong)

    def latency(self, quantile: float) -> float:
        """The latency quantile in seconds; NaN if nothing arrived."""
        return percentile(tuple(self.latencies), quantile) if self.latencies else math.nan


def judge(
    filter: str, qos: int, sent: Iterable[Sent], arrivals: Iterable[Arrival], normal_until: float = math.inf
) -> SubscriptionResult:
    """Compare one subscriber's received messages with those published.

    Args:
        filter: The subscription's filter.
        qos: The expected QoS of every delivery.
        sent: All messages in publish order, matching or not. Payloads must be unique within a topic.
        arrivals: The received messages in order of arrival.
        normal_until: When the subscriber was first disturbed. The latency of later arrivals is left out.
    """
    wanted = _numbered(filter, sent)
    highest: dict[str, int] = {}
    seen: set[tuple[str, int]] = set()
    latencies: list[float] = []
    duplicates = late = wrong = 0
    for arrival in arrivals:
        found = wanted.get((arrival.topic, arrival.payload))
        if found is None or arrival.qos != qos:
            wrong += 1
            continue
        number, sent_at = found
        if (arrival.topic, number) in seen:
            duplicates += 1
            continue
        seen.add((arrival.topic, number))
        if arrival.at <= normal_until:
            latencies.append(arrival.at - sent_at)
        late += number < highest.get(arrival.topic, -1)
        highest[arrival.topic] = max(number, highest.get(arrival.topic, -1))
    return SubscriptionResult(filter, qos, len(wanted), len(seen), duplicates, late, wrong, sorted(latencies))


def longest_pause(arrivals: Iterable[Arrival], since: float) -> float:
    """The most seconds without an arrival, from this time to the last one."""
    times = [since, *(arrival.at for arrival in arrivals if arrival.at > since)]
    return max((later - earlier for earlier, later in pairwise(times)), default=0.0)


def _numbered(filter: str, sent: Iterable[Sent]) -> Mapping[tuple[str, bytes], tuple[int, float]]:
    """Map each matching (topic, payload) to its publish index and time."""
    return {
        (message.topic, message.payload): (number, message.at)
        for number, message in enumerate(sent)
        if matches(filter, message.topic)
    }
