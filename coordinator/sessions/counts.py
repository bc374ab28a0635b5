"""An owner's count of the cluster's sessions, for the quotas."""

import logging
import time
from collections.abc import Collection, Mapping

from sluicemq.contracts.quotas import APPLICATIONS, SESSIONS, QuotaUsage, fits
from sluicemq.contracts.session_census import Census, decode
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.kafka_io import Consumer, Kafka, KafkaException, TopicPartition
from sluicemq.kafka_io.clients import new_consumer

log = logging.getLogger(__name__)

_ANSWER = 2.0  # seconds; the owner's thread waits for it
_REFRESH = 5.0  # seconds between counts that only the status needs
_FAR = 10  # an estimate will do below a tenth of each limit, …
_SAMPLING_ERROR = 100  # … after this is added to it


class SessionCounts:
    """Reads the other owners' counts from the metadata of the group's offsets. For the owner's thread.

    That adds a round trip to every CONNECT. Client ids spread evenly, so far from the limits it extrapolates instead.
    """

    def __init__(self, kafka: Kafka, group: str, topic: str, partitions: int, limits: Census) -> None:
        """Takes the owners' group and its topic. A limit is 0 for none."""
        self._kafka = kafka
        self._group = group
        self._topic = topic
        self._partitions = partitions
        self._limits = limits
        self._consumer: Consumer | None = None
        self._refresh_at = 0.0
        self._counted_without: set[int] = set()
        self._total = Census()
        self.elsewhere = Census()
        """In the partitions of other owners."""

    def usage(self) -> list[QuotaUsage]:
        """As of the last update. Any thread may call it."""
        total = self._total
        limits = self._limits
        return [
            QuotaUsage(SESSIONS, total.sessions, limits.sessions),
            QuotaUsage(APPLICATIONS, total.applications, limits.applications),
        ]

    def update(self, owned: Mapping[int, Census], *, has_events: bool) -> None:
        """Before each batch, with the counts of this owner's partitions."""
        own = sum(owned.values(), Census())
        scale = self._partitions / len(owned) - 1 if owned else 0
        estimate = Census(round(own.sessions * scale), round(own.applications * scale))
        if not scale or self._is_far(own + estimate):
            self.elsewhere = estimate
            self._refresh_at = 0.0
        elif has_events or time.monotonic() >= self._refresh_at or owned.keys() != self._counted_without:
            try:
                self.elsewhere = self._read(owned)
            except KafkaException as error:
                log.warning("Cannot count the cluster's sessions; using the last count: %s", error)
            self._refresh_at = time.monotonic() + _REFRESH
            self._counted_without = set(owned)
        self._total = own + self.elsewhere

    def close(self) -> None:
        """Disconnect."""
        if self._consumer is not None:
            self._consumer.close()

    def _is_far(self, total: Census) -> bool:
        pairs = (total.sessions, self._limits.sessions), (total.applications, self._limits.applications)
        return all(fits((count + _SAMPLING_ERROR) * _FAR, limit) for count, limit in pairs)

    def _read(self, without: Collection[int]) -> Census:
        if self._consumer is None:
            # Not read_committed: a dead owner's open transaction must not delay every CONNECT.
            settings = {"group.id": self._group, "isolation.level": "read_uncommitted"}
            self._consumer = new_consumer(self._kafka, settings)
        places = [
            TopicPartition(self._topic, partition)
            for partition in range(self._partitions)
            if partition not in without
        ]
        found = self._consumer.committed(places, timeout=round_trip(self._kafka).limit(_ANSWER))
        return sum((decode(place.metadata or "") for place in found), Census())
