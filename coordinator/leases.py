"""Follows the leases of remote edges in `tbmq.sys.edges`."""

import logging
import threading
import time
from typing import NamedTuple

from sluicemq.contracts.link.leases import EdgeRecord, decode_edge
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.kafka_io import KafkaException, Message
from sluicemq.kafka_io.batches import Batch, last_per_key
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.shared_reader import SharedReader

log = logging.getLogger(__name__)

_CATCH_UP = 1.0  # seconds to get the end offsets, and the same to reach them
_UNRESPONSIVE = 1 / 3  # of a lease without a record from the edge


class _Lease(NamedTuple):
    incarnation: str
    sequence: int
    responsive_until: float


class Leases:
    """A copy that may lag; only the intake grants and ends leases. Any thread may use it."""

    def __init__(self, reader: SharedReader, topic: str, partitions: int) -> None:
        self._topic = topic
        self._leases: dict[str, _Lease] = {}
        self._taken_to: dict[str, int] = {}
        """The intake's position in the uplink of each edge with a lease."""
        self._positions = dict.fromkeys(range(partitions), 0)
        self._changed = threading.Condition()
        self._offsets = Offsets(reader.kafka, committed=False, timeout=_CATCH_UP)
        self._reader = reader
        self._round_trip = round_trip(reader.kafka)

    @property
    def holders(self) -> set[tuple[str, str]]:
        """The node ids and incarnations that hold a lease."""
        with self._changed:
            return {(node, lease.incarnation) for node, lease in self._leases.items()}

    def is_responsive(self, node: str) -> bool:
        """Whether a node holds a lease and has written to its uplink recently."""
        lease = self._leases.get(node)
        return lease is not None and time.monotonic() < lease.responsive_until

    def awaits(self, node: str, offset: int) -> bool:
        """Whether a node holds a lease, and the record at an offset of its uplink has not taken effect yet."""
        return self._taken_to.get(node, offset + 1) <= offset

    def start(self) -> None:
        """Start reading. Call it in the event loop."""
        self._reader.follow(self._topic, self._positions, self._take)

    def stop(self) -> None:
        """Stop reading. Blocks."""
        self._reader.unfollow(self._topic)

    def catch_up(self) -> bool:
        """Block a thread until every lease granted before the call is known; False on timeout.

        It waits for the high watermarks: a committed lease can be hidden behind an open transaction.
        """
        try:
            ends = self._offsets.ends(self._topic, len(self._positions))
        except KafkaException as error:
            log.info("Cannot read the leases in %s: %s", self._topic, error.args[0].str())
            return False
        with self._changed:
            return self._changed.wait_for(
                lambda: all(self._positions[number] >= end for number, end in ends.items()),
                self._round_trip.limit(_CATCH_UP),
            )

    def _take(self, batch: Batch) -> None:
        with self._changed:
            for message in last_per_key([batch.records]):
                self._apply(message)
            self._positions.update({number: offset for (_, number), offset in batch.positions().items()})
            self._changed.notify_all()

    def _apply(self, message: Message) -> None:
        node = (message.key() or b"").decode(errors="replace")
        value = message.value()
        try:
            record = EdgeRecord() if value is None else decode_edge(value)
        except RecordError as error:
            log.warning("Skipping record %s of %s: %s", message.offset(), self._topic, error)
            return
        known = self._leases.get(node)
        if not record.lease_ms:
            self._leases.pop(node, None)
            self._taken_to.pop(node, None)
            return
        self._taken_to[node] = record.next_offset
        if known is None or (known.incarnation, known.sequence) != (record.boot, record.sequence):
            until = time.monotonic() + self._round_trip.limit(record.lease_ms / 1_000 * _UNRESPONSIVE, 8)
            self._leases[node] = _Lease(record.boot, record.sequence, until)
