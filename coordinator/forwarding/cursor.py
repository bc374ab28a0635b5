"""A forwarder's position and deduplication state in one partition of `tbmq.msg.persisted`."""

import asyncio
import logging
from collections.abc import Container, Sequence
from functools import lru_cache
from typing import NamedTuple

from coordinator.forwarding.recent_records import Broadcast, RecentRecords
from sluicemq.contracts import persisted_record, probe_record
from sluicemq.contracts.client_offsets import client_offsets
from sluicemq.contracts.duplicates import UnflaggedDuplicates
from sluicemq.contracts.persisted_log import Position, Repeats
from sluicemq.contracts.persisted_record import Event, EventKind, Message, clients_of
from sluicemq.contracts.routed_record import decode_route
from sluicemq.contracts.shared_record import SOURCES
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_io import Message as KafkaMessage
from sluicemq.kafka_io.batches import offset_of
from sluicemq.kafka_io.records import record_headers
from sluicemq.telemetry.counters import Counters

log = logging.getLogger(__name__)


def decode_record(record: KafkaMessage, wanted: Container[str] | None = None) -> Sequence[Message | Event]:
    """As `persisted_record.decode_all`; empty for one of the router's progress markers."""
    headers = record_headers(record)
    if probe_record.is_answer(headers):
        return ()
    found = persisted_record.decode_all(offset_of(record), record.key(), record.value(), headers, wanted)
    first = found[0] if found else None
    if isinstance(first, Message) and first.source_offset < 0 and not first.is_copy:
        raise RecordError("its source offset is negative")
    return found


@lru_cache(maxsize=64)  # about 10 MiB at most; successive broadcasts have the same lists
def _recipients(key: bytes) -> frozenset[str]:
    return frozenset(clients_of(key.decode()))


class Tail(NamedTuple):
    """One client's part of the log after the store's position."""

    records: list[Message | Event]
    deduplication: dict[int, int]
    """Its deduplication state after them (`sluicemq.contracts.client_offsets`)."""


class PersistedLogCursor:
    """Finds the same duplicates as the sink if it starts at the store's position, and otherwise some of them."""

    def __init__(
        self, partition: int, stored: Position | None, counters: Counters, recent_bytes: int
    ) -> None:
        """`recent_bytes` is the room for its latest records."""
        self.partition = partition
        self.position = stored.next_offset if stored else 0
        """Every record before this offset has been read."""
        self._repeats = Repeats.from_json(stored.repeats) if stored else Repeats()
        self.duplicates = UnflaggedDuplicates(stored.duplicates if stored else "")
        self._finds_all_repeats = not self.position or bool(self._repeats.highest)
        self.recent = RecentRecords(self.position, recent_bytes)
        self._counters = counters
        self._advanced = asyncio.Event()

    def read(self, record: KafkaMessage) -> Sequence[Message | Event] | Broadcast:
        """Decode the next record for the clients to which it is new; empty if it is invalid."""
        try:
            if not (found := decode_record(record, ())):
                marker = decode_route(record_headers(record))
                self._repeats.passed(marker.partition, marker.offset)
                return ()
        except RecordError as error:
            self._counters.poison_records += 1
            where = {"partition": self.partition, "offset": record.offset()}
            log.warning("Persisted record %s:%s is skipped: %s", *where.values(), error, extra=where)
            return ()
        if isinstance(first := found[0], Message):
            if first.is_listed:
                clients = _recipients(record.key())
                broadcast = Broadcast(first, self._repeats.new_recipients(first, clients))
                self._counters.repeated_records += len(clients) - len(broadcast.clients)
                self.duplicates.add_list(first.offset, clients, broadcast.clients)
                self.recent.add_broadcast(broadcast)
                return broadcast
            if self._repeats.is_repeat(
                first.source_partition, first.source_offset, first.client_id, first.filter
            ):
                self._counters.repeated_records += 1
                self.duplicates.add([first.offset])
                return ()
        elif first.kind is EventKind.DUPLICATES:
            self.duplicates.flagged((event.client_id for event in found), first)
            return ()
        self.recent.add(found)
        return found

    def tail(self, client_id: str) -> tuple[int, Tail] | None:
        """A client's recent records, and the offset from which they are complete; None if some may be duplicates."""
        if not self._finds_all_repeats:
            return None
        return self.recent.start, Tail(self.recent.of(client_id), client_offsets(self._repeats, client_id))

    def advance(self, position: int) -> None:
        """Move to the end of a batch."""
        self.position = max(self.position, position)
        self._advanced.set()

    async def reach(self, offset: int) -> None:
        """Wait until everything before an offset has been read."""
        while self.position < offset:
            self._advanced.clear()
            await self._advanced.wait()

    def sources(self) -> dict[int, int]:
        """The highest source offset read, by partition of `tbmq.msg.all`."""
        return {source: offset for source, offset in self._repeats.highest.items() if 0 <= source < SOURCES}
