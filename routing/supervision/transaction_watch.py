"""Finds a transaction that stays open in a topic that other programs may write. Readers cannot pass it."""

import time
from collections.abc import Iterable

from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.kafka_io import Kafka, KafkaException
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.telemetry.health import Failure

INTERVAL_SECONDS = 10.0
OPEN_SECONDS = 15.0
"""Longer than any of the broker's own transactions on a quick Kafka."""


class TransactionWatch:
    """One thread calls `update`, and any may ask."""

    def __init__(self, kafka: Kafka, topics: Iterable[str]) -> None:
        self._kafka = kafka
        self._open: dict[str, dict[tuple[int, int], float]] = {topic: {} for topic in topics}
        """By topic, partition and first offset: when a transaction was first seen."""
        self._lasting: dict[str, str | None] = dict.fromkeys(self._open)

    def update(self) -> None:
        """Compare each partition's last stable offset with its end. Blocks."""
        limit = round_trip(self._kafka).limit(OPEN_SECONDS, 20)
        for topic, earlier in self._open.items():
            now = time.monotonic()
            found = self._open[topic] = {place: earlier.get(place, now) for place in self._find(topic)}
            lasting = (place for place, since in found.items() if now - since >= limit)
            self._lasting[topic] = next(
                (f"{topic} partition {partition} at offset {offset}" for partition, offset in lasting), None
            )

    def holds_back(self, topic: str) -> bool:
        """Whether a topic has such a transaction."""
        return self._lasting[topic] is not None

    def failure(self, topic: str) -> Failure | None:
        """Where a topic's messages wait, if they do."""
        place = self._lasting[topic]
        reason = (
            f"a transaction stays open in {place}, and later messages wait for it. Find its producer with"
            " `kafka-transactions.sh describe-producers`, and let it commit or abort"
        )
        return Failure(reason) if place else None

    def _find(self, topic: str) -> list[tuple[int, int]]:
        try:
            ends = Offsets(self._kafka, committed=False).ends(topic)
            stable = Offsets(self._kafka).ends(topic, ends)
        except KafkaException:  # an outage has its own check, and the router needs no access to the inbox
            return []
        return [(partition, offset) for partition, offset in stable.items() if offset < ends[partition]]
