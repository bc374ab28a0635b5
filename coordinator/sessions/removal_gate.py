"""Holds back the deletion of an ended application's topic until the router no longer writes to it.

One write to a deleted topic would pause all deliveries. After a session's end, the router writes there for three
reasons. The gate notes the end offsets of two logs, and waits for a position in `tbmq.sys.router` that rules out each:

* a route in its table: the position's table versions include the session's tombstones;
* a message with an in-band route, which a restart would route again: the position is beyond it;
* a marker: proofs omit the topics in `tbmq.sys.app.removed`, and a position beyond those offsets ends all earlier ones.

The gate compares offsets only and asks nothing of the router, so it depends on no clock and causes no rollover.
"""

import logging
import threading
from collections.abc import Collection, Mapping
from dataclasses import dataclass

from coordinator.sessions.removals import Removals
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.router_record import PositionRecord
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_io import Kafka, KafkaError, KafkaException
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.router_position import read_position

log = logging.getLogger(__name__)

POLL_SECONDS = 2.0
_UNREADABLE = (KafkaError.UNKNOWN_TOPIC_OR_PART, KafkaError.TOPIC_AUTHORIZATION_FAILED)


@dataclass(frozen=True)
class _Ends:
    subscriptions: Mapping[int, int]
    publishes: Mapping[int, int]

    def are_before(self, position: PositionRecord) -> bool:
        offsets = position.offsets or {}
        versions = position.table_versions
        is_routed = all(offsets.get(str(number), 0) > end for number, end in self.publishes.items())
        return is_routed and (
            versions is None
            or all(at >= self.subscriptions.get(number, 0) for number, at in enumerate(versions))
        )


class RemovalGate:
    """For the owner's thread, which it never blocks. One wait serves all sessions that ended before it began."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics) -> None:
        self._kafka = kafka
        self._topics = topics
        self._stopping = threading.Event()
        self._passed = threading.Event()
        self._thread: threading.Thread | None = None

    def advance(self, schedules: Collection[Removals]) -> None:
        """Release what the router has passed, and begin the next wait. All their entries must be committed."""
        if self._passed.is_set():
            self._passed.clear()
            self._thread = None
            for removals in schedules:
                removals.release()
        if self._thread is not None:
            return
        waiting = [removals.begin_wait() for removals in schedules]
        if any(waiting):
            self._thread = threading.Thread(target=self._wait, name="removal-gate", daemon=True)
            self._thread.start()

    def close(self) -> None:
        """End the wait. The next owner begins its own."""
        self._stopping.set()
        if self._thread is not None:
            self._thread.join()

    def _wait(self) -> None:
        topics = self._topics
        ends = None
        while not self._stopping.is_set():
            try:
                if (position := read_position(self._kafka, self._topics, self._stopping.is_set)) is None:
                    break  # no router has run
                ends = ends or _Ends(self._ends(topics.subscriptions), self._ends(topics.publishes))
                if ends.are_before(position):
                    break
            except KafkaException as error:
                if error.args[0].code() in _UNREADABLE:
                    log.warning(
                        "Cannot read %s, so deleting an APPLICATION's topic can pause deliveries: %s",
                        topics.router,
                        error.args[0].str(),
                    )
                    break
            except RecordError:
                pass  # routers report that, and do not start
            self._stopping.wait(POLL_SECONDS)
        if not self._stopping.is_set():
            self._passed.set()

    def _ends(self, topic: str) -> dict[int, int]:
        return Offsets(self._kafka, committed=False, is_cancelled=self._stopping.is_set).ends(topic)
