"""Finds the target topics that the router cannot write to (I11).

A *missing* topic does not exist. Its messages are dropped, but it must get all that are published once it is created.
An *unavailable* topic has a partition without a leader or with too few in-sync replicas. It must get all its messages.
"""

import contextlib
import time
from collections.abc import Mapping, Set

from routing.supervision.generations import SourceOffsets
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_io import Kafka, KafkaException
from sluicemq.kafka_io.metadata import Metadata, Replicas
from sluicemq.routes.errors import RouteTableError
from sluicemq.routes.kafka import RouteLog

GRACE_SECONDS = 5.0
"""The producer buffers through an outage this short, such as the election for a new topic."""


class TargetWatch:
    """The state of the target topics as of the last `refresh`."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics) -> None:
        self._topics = topics
        self._source = RouteLog(kafka, topics.publishes)
        self._metadata = Metadata(kafka)
        self._missing_at: dict[str, list[SourceOffsets]] = {}
        self._unavailable_since: dict[str, float] = {}
        self.existing: frozenset[str] = frozenset()
        self.unavailable: frozenset[str] = frozenset()
        self.outages: frozenset[str] = frozenset()
        """Topics that have been unavailable for `GRACE_SECONDS`."""

    def refresh(self, suspects: Set[str]) -> None:
        """Query Kafka, and note the source's end offsets for each of `suspects` that is missing.

        Raises:
            RouteTableError: Kafka does not answer, or the source itself is unavailable.
        """
        since = self._unavailable_since
        self._unavailable_since = {}
        # Before the listing, so that no message falls in between.
        ends = self._source.ends() if suspects else {}
        try:
            replicas = self._metadata.replicas()
        except KafkaException as error:
            raise RouteTableError(f"cannot list the Kafka topics: {error.args[0].str()}") from None
        self.unavailable = self._find_unavailable(replicas)
        self.existing = frozenset(replicas)
        now = time.monotonic()
        self._unavailable_since = {name: since.get(name, now) for name in self.unavailable}
        self.outages = frozenset(
            name for name, at in self._unavailable_since.items() if now - at >= GRACE_SECONDS
        )
        for name in suspects - self.existing:
            self._missing_at[name] = [*self._missing_at.get(name, [])[-1:], ends]

    def last_missing_at(self, topic: str) -> SourceOffsets:
        """Source offsets before which a suspect did not exist.

        They come from the last refresh but one that found it missing, because a broker's metadata can lag.
        """
        return self._missing_at[topic][0]

    def watch(self, missing: Set[str], others: Set[str], offsets: SourceOffsets) -> None:
        """Keep what is known of the `missing` topics only. If `others` seem missing, that counts from `offsets`."""
        known = {name: ends for name, ends in self._missing_at.items() if name in missing}
        self._missing_at = {name: [offsets] for name in others} | known

    def _find_unavailable(self, replicas: Mapping[str, Replicas]) -> frozenset[str]:
        source = replicas.get(self._topics.publishes)
        if source is None or not source.in_sync:
            raise RouteTableError(
                f"Kafka topic {self._topics.publishes} is missing or has a partition offline"
            )
        # An outage that affects the source as much is the whole cluster's, and pausing a target would not help.
        weak = {
            name: state
            for name, state in replicas.items()
            if state.in_sync < min(state.assigned, source.in_sync)
            and (self._topics.is_target(name) or self._topics.is_for_reports(name))
        }
        required: dict[str, str] = {}
        # Without DescribeConfigs, only a missing leader is detected.
        with contextlib.suppress(KafkaException):
            required = self._metadata.setting(
                "min.insync.replicas", [name for name in weak if weak[name].in_sync]
            )
        return frozenset(name for name, state in weak.items() if state.in_sync < int(required.get(name, 1)))
