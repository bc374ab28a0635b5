"""Distributes one partition of `tbmq.msg.persisted` over the streams of the nodes that have its clients."""

import asyncio
import logging
from collections.abc import Callable, Iterable
from functools import partial

from coordinator.forwarding.attachment import Attachment
from coordinator.forwarding.budget import QueueBudget
from coordinator.forwarding.catch_up import CatchUp
from coordinator.forwarding.cursor import PersistedLogCursor
from coordinator.forwarding.deferred import ListQueues
from coordinator.forwarding.flagging import DuplicateFlagger
from coordinator.forwarding.loading import BacklogLoader
from coordinator.forwarding.outlets import Outlets
from coordinator.forwarding.overflows import Append, Overflows
from coordinator.forwarding.paging import BacklogPager
from coordinator.forwarding.ranges import OffsetRangeReader
from coordinator.forwarding.recent_records import Broadcast
from coordinator.forwarding.search_turns import SearchTurns
from coordinator.forwarding.stream import Stream
from coordinator.forwarding.uplink_barrier import UplinkBarrier
from sluicemq.contracts.attachment_record import StreamUpdate
from sluicemq.contracts.link.forwarding import Attach, Command, Credit
from sluicemq.kafka_io import Message as KafkaMessage
from sluicemq.kafka_io.batching import Batcher
from sluicemq.stores.port import Store

log = logging.getLogger(__name__)

STREAM_TIMEOUT = 30.0
"""Seconds without a heartbeat after which a stream ends. This outlasts a Kafka or coordinator failover."""
MAX_ATTACHMENTS = 250_000
"""Per stream; more than one process can have connections."""
_PAUSE_PER_PAGE = 0.002  # seconds; the pause keeps pages equally full with more nodes (I13)
_RETRY = 0.005  # seconds, while a downlink has no room


class ForwardedPartition:
    """Runs in the event loop. Everything it sends follows from the log, so two may overlap without fencing."""

    def __init__(
        self,
        cursor: PersistedLogCursor,
        store: Store,
        ranges: OffsetRangeReader,
        outlets: Outlets,
        end: int,
        append: Append,
        budget: QueueBudget,
        uplinks: UplinkBarrier,
        longest_pause: float = 0.0,
        has_receiver: Callable[[str], bool] = lambda _group: False,
    ) -> None:
        """`end` is the partition's end at the takeover; no page reports an earlier position.

        `has_receiver` tells whether a member of a share group is taking its parked messages.
        """
        self.cursor = cursor
        self._outlets = outlets
        self._takeover_end = end
        self._catch_up = CatchUp(cursor, ranges, budget, self._loaded)
        self._pager = BacklogPager(cursor.partition, store, budget, self._loaded)
        self._budget = budget
        self._loop = asyncio.get_running_loop()
        self._streams: dict[tuple[str, str], Stream] = {}
        # A client can have several: a late request of a superseded edge must not displace the current one.
        self._clients: dict[str, dict[Attachment, Stream]] = {}
        turns = self._turns = SearchTurns(cursor.partition, ranges)
        self._uplinks = uplinks
        self._has_receiver = has_receiver
        self._overflows = Overflows(cursor.partition, store, ranges, turns, self._may_be_connected, append)
        self._flagger = DuplicateFlagger(cursor.duplicates, append)
        self._loader = BacklogLoader(cursor, store, ranges, turns, self._loaded, self._overflows)
        self._due: set[Stream] = set()
        self._batcher = Batcher(self._flush)
        self._longest_pause = longest_pause
        self._lists = ListQueues()

    def close(self) -> None:
        """End all streams. Their next heartbeats reach the next forwarder."""
        self._loader.stop()
        self._catch_up.stop()
        self._pager.stop()
        self._turns.stop()
        self._uplinks.stop()
        self._overflows.stop()
        for stream in list(self._streams.values()):
            self._close_stream(stream)

    def take(self, records: Iterable[KafkaMessage], position: int) -> None:
        """Distribute the log's next records, which end at `position`."""
        for record in records:
            at_ms = record.timestamp()[1]
            if isinstance(found := self.cursor.read(record), Broadcast):
                self._broadcast(found, at_ms)
                continue
            for decoded in found:
                for attachment, stream in self._clients.get(decoded.client_id, {}).items():
                    if attachment.take(decoded, at_ms) and attachment not in stream.urgent:
                        self._mark_due(stream, attachment)
        self.cursor.advance(position)
        self._flush_soon()

    def update(self, update: StreamUpdate) -> None:
        """Apply an edge's request or heartbeat."""
        stream = self._streams.get((update.node, update.boot))
        if stream is not None and (update.stream, update.sequence) < (stream.id, stream.next_request):
            stream.heard_at = self._loop.time()  # a heartbeat, or a duplicate
            return
        is_next = stream is not None and (update.stream, update.sequence) == (stream.id, stream.next_request)
        if stream is None or update.commands is None or not is_next:
            if stream is not None:
                self._close_stream(stream)
            if update.commands is None or update.sequence:
                self._outlets.reset(self.cursor.partition, update)
                return
            pages = self._outlets.page_writer(update)
            stream = Stream(
                self.cursor.partition, update, self._loop.time(), pages, is_repair=stream is not None
            )
            self._streams[update.node, update.boot] = stream
        stream.next_request += 1
        for command in update.commands:
            self._execute(stream, command)
        self._flush_soon()

    def tick(self, now: float) -> None:
        """Settle overflows, flag duplicates, end the streams of lost nodes, and probe idle ones."""
        self._uplinks.tick()
        self._overflows.tick(now)
        self._flagger.tick(now)
        for stream in list(self._streams.values()):
            if now - stream.heard_at > STREAM_TIMEOUT:
                if stream.attachments:
                    self._uplinks.lost(stream.node)
                self._close_stream(stream)
            elif stream.needs_probe(self.cursor.position, now):
                self._due.add(stream)
        self._flush_soon()

    def _may_be_connected(self, key: str) -> bool:
        return key in self._clients or self._has_receiver(key) or not self._uplinks.is_passed

    def _broadcast(self, broadcast: Broadcast, at_ms: int | None) -> None:
        queue = self._lists.append(broadcast, at_ms) if broadcast.clients else None
        others = broadcast.clients - queue.followers if queue else broadcast.clients
        for attached in filter(None, map(self._clients.get, others)):
            for attachment, stream in attached.items():
                if queue is None or len(attached) > 1 or not attachment.defer(queue):
                    attachment.take(broadcast.message, at_ms)
                self._mark_due(stream, attachment, is_listed=True)

    def _execute(self, stream: Stream, command: Command) -> None:
        attachment = stream.attachments.get(command.client_id)
        if attachment is not None and isinstance(command, Credit):
            attachment.grant(command)
            if attachment.can_send:
                self._mark_due(stream, attachment)
            elif attachment.claim_read():
                self._read(attachment)
        elif attachment is not None:
            self._detach(stream, attachment)
        if isinstance(command, Attach):
            stream.pages.use_cache(command.payload_cache)
            self._attach(stream, Attachment(command, self._budget))

    def _attach(self, stream: Stream, attachment: Attachment) -> None:
        if len(stream.attachments) >= MAX_ATTACHMENTS:
            log.error("Node %s has attached too many clients; spread them over more nodes", stream.node)
            return
        for other in self._clients.get(attachment.client_id, ()):
            other.take_deferred()  # a list's followers are client ids
        stream.attachments[attachment.client_id] = attachment
        self._clients.setdefault(attachment.client_id, {})[attachment] = stream
        self._mark_due(stream, attachment)
        if attachment.is_reading:
            self._loader.load(attachment)

    def _detach(self, stream: Stream, attachment: Attachment) -> None:
        client_id = attachment.client_id
        attachment.close()
        stream.remove_due(attachment)
        del stream.attachments[client_id], self._clients[client_id][attachment]
        if not self._clients[client_id]:
            del self._clients[client_id]

    def _close_stream(self, stream: Stream) -> None:
        if self._streams.get((stream.node, stream.incarnation)) is stream:
            del self._streams[stream.node, stream.incarnation]
            self._due.discard(stream)
            for attachment in list(stream.attachments.values()):
                self._detach(stream, attachment)

    def _lose_stream(self, stream: Stream) -> None:
        """A page was not written. Without a reset, the edge would notice only at its next heartbeat."""
        if self._streams.get((stream.node, stream.incarnation)) is stream:
            self._close_stream(stream)
            self._outlets.reset(
                self.cursor.partition, StreamUpdate(stream.node, stream.incarnation, stream.id, 0)
            )

    def _read(self, attachment: Attachment) -> None:
        (self._pager if attachment.reads_store else self._catch_up).add(attachment)

    def _loaded(self, attachment: Attachment) -> None:
        self._mark_due(self._clients[attachment.client_id][attachment], attachment)
        self._flush_soon()

    def _mark_due(self, stream: Stream, attachment: Attachment, *, is_listed: bool = False) -> None:
        stream.due.setdefault(attachment, self.cursor.position)
        if not is_listed:
            stream.urgent[attachment] = None
        self._due.add(stream)

    def _flush_soon(self) -> None:
        if not self._due:
            self._lists.clear()
        elif self.cursor.position >= self._takeover_end:
            self._batcher.add()

    def _flush(self) -> None:
        now = self._loop.time()
        sources = self.cursor.sources()
        remote = sum(self._outlets.local(stream.node) is None for stream in self._due)
        self._batcher.begin_now(min(remote * _PAUSE_PER_PAGE, self._longest_pause))
        for stream in [stream for stream in self._due if self._outlets.has_room(stream.node)]:
            page = stream.page(self.cursor.position, sources, self._read, now)
            self._outlets.send(stream, page, partial(self._lose_stream, stream))
            if stream.due:
                self._batcher.due_within(0)  # the page was full
            else:
                self._due.remove(stream)
        if self._due:
            self._batcher.due_within(_RETRY)
        else:
            self._lists.clear()
