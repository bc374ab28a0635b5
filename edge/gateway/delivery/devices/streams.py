"""Fills the buffers of this edge's persistent DEVICEs from its persisted downlink."""

import logging
from collections.abc import Callable

from msgspec.structs import replace

from edge.gateway.context import EdgeContext
from edge.gateway.delivery.devices.buffer import Buffer
from edge.gateway.delivery.devices.stream import Stream
from edge.gateway.subscriptions.deduplication import DeduplicationOffsets
from edge.gateway.tracing.tracing import Tracing
from sluicemq.contracts.link import messages
from sluicemq.contracts.link.forwarding import Frame, GetPersistedPartitions, PersistedPartitions
from sluicemq.contracts.link.messages import CoordinatorChanged
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.persisted_record import encode_key
from sluicemq.contracts.shared_payloads import RecentlyUsed
from sluicemq.contracts.shared_record import SOURCES
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_io import Message

log = logging.getLogger(__name__)


class Streams:
    """One stream for each partition that has had a client here."""

    def __init__(self, context: EdgeContext, deduplication: DeduplicationOffsets, tracing: Tracing) -> None:
        self._link = context.link
        self._context = context
        self._counters = context.counters
        self._deduplication = deduplication
        self._tracing = tracing
        self._partitions = 0
        self._payloads = RecentlyUsed[bytes](context.config.delivery_buffer_bytes // 4)
        self._streams: dict[int, Stream] = {}
        self._listeners: dict[Buffer, Callable[[], None]] = {}
        self._link.listen(Frame, self._receive)
        self._link.listen(CoordinatorChanged, self._announce)
        context.messages.follow(context.config.topics.persisted_downlink(context.config.node), self._take)

    def attach(self, buffer: Buffer, changed: Callable[[], None]) -> None:
        """Start filling a buffer; `changed` is called after each page that concerns it."""
        if self._partitions:
            self._stream_of(buffer).attach(buffer)
        elif not self._listeners:
            self._link.ask(GetPersistedPartitions(), self._described)
        self._listeners[buffer] = changed

    def detach(self, buffer: Buffer) -> None:
        """Stop filling a buffer."""
        del self._listeners[buffer]
        if self._partitions:
            self._stream_of(buffer).detach(buffer)

    def reattach(self, buffer: Buffer, attachment: int) -> None:
        """Continue before its evicted messages, under a new number: pages for the old one may be on their way."""
        stream = self._stream_of(buffer)
        del stream.buffers[buffer.attachment]
        buffer.attachment = attachment
        stream.attach(buffer)

    def replenish(self, buffer: Buffer) -> None:
        """Give the forwarder more credit, if that is due."""
        if (credit := buffer.credit()) is not None:
            self._stream_of(buffer).send(credit)

    def _described(self, answer: PersistedPartitions) -> None:
        if not self._partitions:
            self._partitions = answer.count
            for buffer in self._listeners:
                self._stream_of(buffer).attach(buffer)

    def _stream_of(self, buffer: Buffer) -> Stream:
        partition = partition_of(encode_key(buffer.client_id), self._partitions)
        if partition not in self._streams:
            self._streams[partition] = Stream(self._link, partition, self._payloads)
        return self._streams[partition]

    def _announce(self, _event: CoordinatorChanged) -> None:
        for stream in self._streams.values():
            stream.flush()

    def _take(self, records: list[Message]) -> None:
        for record in records:
            try:
                frame = messages.decode(Frame, record.value())
            except RecordError as error:
                self._counters.poison_records += 1
                log.warning("Skipping record %s of the persisted downlink: %s", record.offset(), error)
            else:
                self._receive(frame)

    def _receive(self, frame: Frame) -> None:
        stream = self._streams.get(frame.partition)
        if (
            stream is None
            or frame.boot != self._context.incarnation
            or (page := stream.receive(frame)) is None
        ):
            return
        self._see(page.sources)
        tracer = self._tracing.active
        for delivery in page.deliveries:
            if (buffer := stream.buffers.get(delivery.attachment)) is None:
                continue
            if tracer is not None:
                for message, at_ms in delivery.messages:
                    if at_ms is not None:
                        tracer.forwarded(replace(message, client_id=buffer.client_id), frame.partition, at_ms)
            if delivery.backlog is not None:  # a forwarder that started without the store lacks these
                self._see(delivery.backlog.deduplication)
            buffer.take(delivery, page.position)
            self._listeners[buffer]()
            buffer.ahead.charge()  # also before its CONNACK
        stream.complete = page.complete

    def _see(self, sources: dict[int, int]) -> None:
        for source, offset in sources.items():
            if 0 <= source < SOURCES:
                self._deduplication.see(source, offset)
