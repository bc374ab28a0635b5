"""This gateway's reading of `tbmq.msg.persisted`: all of it, from where the store stands, for clients that are here.

Every gateway reads every partition, so a client may come to any of them and nothing has to be handed over; what is for
clients that are not here costs a look at it.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping, Sequence
from typing import Protocol

from contracts import persisted_record, probe_record
from contracts.errors import RecordError
from contracts.persisted_log import Position, Repeats
from contracts.persisted_record import Event
from contracts.persisted_record import Message as PersistedMessage
from contracts.shared_record import is_of_dispatcher
from edge.gateway.monitoring.tracing.tracer import Tracer
from edge.gateway.subscriptions.deduplication import DeduplicationOffsets
from kafkaio import Kafka, Message
from kafkaio.records import position_of, record_headers
from kafkaio.tail import LogTail
from telemetry.counters import Counters

log = logging.getLogger(__name__)


class Taker(Protocol):
    """Who wants a client's records."""

    def take(self, record: PersistedMessage | Event) -> None:
        """The next record of the client, in the order of the log."""


class PersistedTail(LogTail):
    """Reads on and on, and hands each client's records to whoever asked for them."""

    def __init__(
        self, kafka: Kafka, topic: str, starts: Mapping[int, Position | None], marks: DeduplicationOffsets, counters: Counters
    ) -> None:  # fmt: skip
        """Prepare to read each partition from where the store stands; from the beginning where it knows nothing."""
        self._marks = marks
        self._counters = counters
        offsets = {partition: at.next_offset if at else 0 for partition, at in starts.items()}
        self._repeats = {
            partition: Repeats.from_json(at.repeats) if at else Repeats() for partition, at in starts.items()
        }
        self._takers: dict[str, Taker] = {}
        self.tracer: Tracer | None = None
        """There while a trace is on."""
        super().__init__(kafka, topic, offsets, self._take_batch)

    def used_offsets(self) -> set[tuple[int, int]]:
        """The source partitions and offsets in the deduplication state."""
        return {mark for repeats in self._repeats.values() for mark in repeats.highest.items()}

    def subscribe(self, client_id: str, partition: int, taker: Taker) -> int:
        """Hand over the client's records from now on; returns the offset of the first that can come."""
        self._takers[client_id] = taker
        return self.positions[partition]

    def unsubscribe(self, client_id: str, taker: Taker) -> None:
        """Hand over no more to this taker."""
        if self._takers.get(client_id) is taker:
            del self._takers[client_id]

    def _take_batch(self, batch: list[Message]) -> None:
        for message in batch:
            partition, offset = position_of(message)
            headers = record_headers(message)
            if probe_record.is_answer(headers):
                continue  # The router asks itself how far it has written.
            try:
                self._take(partition, offset, message, headers)
            except RecordError as error:
                self._counters.poison_records += 1
                log.warning(
                    "persisted record %s:%s is skipped: %s", partition, offset, error,
                    extra={"partition": partition, "offset": offset},
                )  # fmt: skip

    def _take(
        self, partition: int, offset: int, message: Message, headers: Sequence[tuple[str, bytes | None]]
    ) -> None:
        record = persisted_record.decode(offset, message.key(), message.value(), headers)
        if isinstance(record, PersistedMessage):
            if not is_of_dispatcher(record.source_partition):  # those have a number space of their own
                self._marks.see(record.source_partition, record.source_offset)
            if self._repeats[partition].is_repeat(
                record.source_partition, record.source_offset, record.client_id, record.filter
            ):
                self._counters.repeated_records += 1
                return
        taker = self._takers.get(record.client_id)
        if taker is not None:
            if self.tracer is not None and isinstance(record, PersistedMessage):
                self.tracer.kept(message, record.client_id)
            taker.take(record)
