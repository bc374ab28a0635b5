"""Sends one APPLICATION's messages in the order of its Kafka topic (I3, I6).

Reading pauses while the queue is full. The backlog may be rate-limited; live messages then wait behind it.
"""

import asyncio
import logging
from collections import deque
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass

from edge.gateway.delivery.applications.progress_reporter import ProgressReporter
from edge.gateway.delivery.applications.reading import Reading, RecordKind
from edge.gateway.delivery.large_writes import claim_for
from edge.gateway.delivery.read_ahead import ReadAhead
from edge.gateway.delivery.requeuing import Requeuing
from edge.gateway.delivery.sender import Earlier, Sender
from edge.mqtt.events import DeliveryCompleted, DeliveryReceived
from edge.pacing import Pace
from sluicemq.contracts import probe_record
from sluicemq.contracts.application_progress import Progress
from sluicemq.contracts.integration_session import IN_FLIGHT_BYTES, KEEP_CODE
from sluicemq.contracts.persisted_record import Message
from sluicemq.contracts.read_ahead import ReadAheadBudget
from sluicemq.contracts.routed_record import decode_route
from sluicemq.contracts.shared_record import is_of_dispatcher
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_io import Message as KafkaMessage
from sluicemq.kafka_io.gaps import may_be_gap
from sluicemq.kafka_io.records import position_of, record_headers
from sluicemq.telemetry.counters import Counters

log = logging.getLogger(__name__)

MAX_REQUEUED = 50_000
"""Behind an unfinished message. The progress lists them, and must fit in a Kafka record."""


@dataclass(frozen=True)
class Start:
    """Where a connection begins."""

    progress: Progress
    replay_end: int
    """Records before this offset were queued while the client was offline."""
    sent: Collection[int] | None = ()
    """The offsets that get DUP. If they are unknown (None), the backlog's first window does."""


@dataclass(frozen=True)
class Bounds:
    """The limits of the queue, and the rate of the backlog."""

    messages: int
    bytes: int
    replay_rate: float = 0.0
    """Messages per second; 0 for no limit."""


class ApplicationFeed:
    """From the topic to one connection."""

    def __init__(
        self,
        sender: Sender,
        connection_id: str,
        start: Start,
        bounds: Bounds,
        counters: Counters,
        see: Callable[[int, int], None],
        reporting: ProgressReporter,
        hold: Callable[[bool], None],
        rewind: Callable[[int], None],
        budget: ReadAheadBudget[ReadAhead],
        requeuing: Requeuing,
        jumped: Callable[[int], None],
    ) -> None:
        """Prepare to deliver.

        Args:
            sender: To the client.
            connection_id: The connection's cluster-wide id.
            start: Where to begin.
            bounds: The queue's limits.
            counters: The node's.
            see: Receives each source partition and offset, so that later subscriptions start after them.
            reporting: Receives the progress.
            hold: Pauses (True) or resumes reading.
            rewind: Resumes reading from an earlier offset.
            budget: The node's.
            requeuing: Takes the messages of share groups that the client has left, and calls `declined`.
            jumped: Receives a position after which retention may have deleted records while the client was connected.
        """
        self.client_id = sender.client_id
        self.connection_id = connection_id
        self.reading = Reading(start.progress)
        self._sender = sender
        self._bounds = bounds
        self._counters = counters
        self._see = see
        self._reporting = reporting
        self._hold = hold
        self._loop = asyncio.get_running_loop()
        self._releases = deque(self.reading.received_offsets)
        self._rewind = rewind
        self._jumped = jumped
        self._first_position = start.progress.floor
        self._ahead = ReadAhead(budget, bounds.bytes, self._read_again)
        self._unsent = self._ahead.messages
        self._evicted: deque[int] = deque()
        """The offsets of the messages after `_unsent` that `reading` has already classified."""
        self._is_skipping = False
        """Whether it ignores records until it rewinds."""
        self._in_flight: dict[int, int] = {}
        """The sizes, by offset."""
        self._in_flight_bytes = 0
        self._sent_before = set(start.sent or ())
        self._is_guessed = start.sent is None
        self._unknown = sender.window if start.sent is None else 0
        self._replay_end = start.replay_end
        self._read_end = 0
        self._pace = Pace(bounds.replay_rate, self._loop.time())
        self._timer: asyncio.TimerHandle | None = None
        self._is_held = False
        self._is_over = False
        self._requeuing: Requeuing | None = requeuing
        self._ahead.requeuing = requeuing
        requeuing.sent = self._sent_before
        requeuing.is_sent_unknown = start.sent is None

    @property
    def is_sent_partial(self) -> bool:
        """Whether a lost node may have sent messages that this feed has not reached."""
        return self._is_guessed and self._next_offset < self._replay_end

    @property
    def _next_offset(self) -> int:
        return self._unsent[0].offset if self._unsent else self._next_unread

    @property
    def _next_unread(self) -> int:
        return self._evicted[0] if self._evicted else max(self.reading.position, self._read_end)

    @property
    def _can_requeue(self) -> bool:
        """Whether the progress has room for more returned messages."""
        return self.reading.done_above_floor + self._being_requeued < MAX_REQUEUED

    @property
    def _being_requeued(self) -> int:
        return len(self._requeuing.pending) if self._requeuing else 0

    # from Kafka

    def take(self, record: KafkaMessage) -> None:
        """Queue the next record; call `pump` after the batch."""
        ahead = self._ahead
        if ahead.size > ahead.window and ahead.window < self._bounds.bytes:
            self._is_skipping = True  # the node is short of memory, and a fetch brings megabytes
        if self._is_over or self._is_skipping:
            return
        _, offset = position_of(record)
        position = self.reading.position
        if self._first_position < position < offset and may_be_gap(position, offset):
            self._jumped(position)
        was_evicted = bool(self._evicted) and self._take_evicted(offset)
        headers = record_headers(record)
        if probe_record.is_answer(headers):
            self.reading.skip(offset)  # one of the router's progress markers
            return
        try:
            route = decode_route(headers)
        except RecordError as error:
            self._counters.poison_records += 1
            log.warning(
                "Skipping record %s in the topic of %r: %s",
                offset,
                self.client_id[:80],
                error,
                extra={"client": self.client_id, "offset": offset},
            )
            self.reading.skip(offset)
            return
        if not is_of_dispatcher(route.partition):  # dispatchers number their records separately
            self._see(route.partition, route.offset)
        tracer = self._sender.connection.tracer
        repeats = self.reading.repeated
        if was_evicted or self.reading.take(offset, route) is RecordKind.NEW:
            if tracer is not None and not was_evicted:
                tracer.queued(record, self.client_id)
            value = record.value() or b""
            message = Message(
                offset,
                self.client_id,
                route.partition,
                route.offset,
                route.topic,
                route.filter,
                value,
                headers,
                record.timestamp()[1] if self._sender.sends_positions else 0,
            )
            if self._unknown and offset < self._replay_end and not was_evicted:
                self._unknown -= 1
                self._sent_before.add(offset)
            self._unsent.append(message)
            ahead.size += message.memory_bytes
        self._counters.repeated_records += self.reading.repeated - repeats

    def reached(self, end: int) -> None:
        """The topic has been read to its end, which may follow transaction markers."""
        if not self._is_skipping:
            self._read_end = end
            self._take_evicted(end)

    def _take_evicted(self, offset: int) -> bool:
        """Whether an offset is that of the next evicted message. Retention has deleted any earlier ones."""
        while self._evicted and self._evicted[0] <= offset:
            if (evicted := self._evicted.popleft()) == offset:
                return True
            self._counters.drop("dropped_retention", self.client_id)
            self._done(evicted)
        return False

    def _read_again(self, messages: list[Message]) -> None:
        self._evicted.extendleft(message.offset for message in reversed(messages))
        self._is_skipping = True
        self._balance()
        self._loop.call_soon(self.pump)

    # to the client

    def progress(self, end: int = 0) -> int | None:
        """The offset that it has reached; None once the backlog and all before `end` are sent, or are being paced."""
        return None if self.has_sent(end) or self._timer is not None else self._next_offset

    def has_sent(self, end: int) -> bool:
        """Whether the backlog and all messages before `end` are sent or dropped."""
        return self._next_offset >= max(end, self._replay_end)

    def refresh(self) -> None:
        """It reads its topic itself, so it is always as current as it can be."""

    def pump(self) -> None:
        """Send what the window has room for, in order."""
        if self._is_over:
            return
        if self._requeuing is not None and self._can_requeue:
            self._requeuing.sweep(self._unsent)
        while self._releases and self._sender.can_release(self._releases[0]):
            self._sender.release(self._releases.popleft())
        self._sender.release_written()
        queued = len(self._unsent)
        while self._unsent and not self._releases and self._may_send(self._unsent[0]):
            if not self._sender.can_write(claim_for(self._unsent[0])):
                self._refund(self._unsent[0].offset)
                break
            message = self._unsent.popleft()
            self._ahead.size -= message.memory_bytes
            if self._sender.send(message, self._earlier(message.offset)):
                size = message.content_bytes
                self._in_flight[message.offset] = size
                self._in_flight_bytes += size
            else:
                self._drop(message)
                self._refund(message.offset)
        if self._unsent and self._unsent[0].is_shared and self._timer is None:
            self._sender.announcements.announce(self._unsent)
        if not self._ahead.is_suspended or (self._in_flight_bytes < IN_FLIGHT_BYTES and self._timer is None):
            self._ahead.pumped(self._sender, has_sent=len(self._unsent) < queued)
        self._sender.connection.changed()
        self._balance()

    def declined(self, messages: Sequence[Message]) -> None:
        """The session's owner returns these messages to their share groups."""
        if self._is_over:
            return
        for message in messages:
            self._ahead.size -= message.memory_bytes
            self.reading.done(message.offset)
        self._reporting.gather(self)
        self.pump()

    def _earlier(self, offset: int) -> Earlier:
        if self._is_guessed and offset < self._replay_end:
            return Earlier.PROBABLY_SENT if offset in self._sent_before else Earlier.POSSIBLY_SENT
        return Earlier.SENT if offset in self._sent_before else Earlier.UNSENT

    def _may_send(self, message: Message) -> bool:
        if not self._sender.can_send(message.offset, message) or self._in_flight_bytes >= IN_FLIGHT_BYTES:
            return False
        if message.is_copy and not self._sender.copies.is_decided(self._unsent, self.pump):
            return False
        if self.reading.is_keeping and not self._can_requeue:
            return False
        if message.offset >= self._replay_end:
            return True
        wait = self._pace.wait(self._loop.time())
        if wait and self._timer is None:
            self._timer = self._loop.call_later(wait, self._pace_elapsed)
        return not wait

    def _refund(self, offset: int) -> None:
        if offset < self._replay_end:
            self._pace.refund()

    def _pace_elapsed(self) -> None:
        self._timer = None
        self.pump()

    def _balance(self) -> None:
        """Pause reading when the queue is full, and resume when it is half empty."""
        share = 0.5 if self._is_held else 1.0
        count = len(self._unsent) + self._being_requeued
        is_full = count >= share * self._bounds.messages or self._ahead.size > share * self._ahead.window
        is_full |= self._ahead.is_suspended
        if self._is_skipping and not is_full:
            self._is_skipping = self._is_held = False
            self._rewind(self._next_unread)
        elif is_full is not self._is_held:
            self._is_held = is_full
            self._hold(is_full)

    # from the client

    def end(self) -> list[int]:
        """Stop. Returns the unacknowledged offsets that this or an earlier connection has sent."""
        self._is_over = True
        self._ahead.close()
        self._requeuing = None  # it refers to this feed
        if self._timer:
            self._timer.cancel()
        # Records that may have been sent earlier, but have not been read again yet.
        unknown = range(self.reading.position, min(self.reading.position + self._unknown, self._replay_end))
        return sorted({*self._in_flight, *self._sent_before, *unknown})

    def completed(self, event: DeliveryCompleted) -> None:
        """Handle PUBACK, PUBCOMP or a negative PUBREC."""
        offset = event.message.tag
        if not isinstance(offset, int):
            return
        if event.reason_code == KEEP_CODE and self._sender.sends_positions:
            self._leave_window(offset)
            self.reading.is_keeping = True
        else:
            self._done(offset, self._sender.complete(offset, event.packet_id, self.pump))

    def received(self, event: DeliveryReceived) -> None:
        """Log PUBREC, then send PUBREL (I5)."""
        offset = event.message.tag
        if not isinstance(offset, int):
            return
        self._received(offset, self._sender.reception(event.packet_id))

    def _received(self, offset: int, release: Callable[[], None]) -> None:
        self._leave_window(offset)
        self.reading.received(offset)
        self._reporting.note(self, release)

    def _drop(self, message: Message) -> None:
        if (release := self._sender.abandonment(message)) is not None:
            self._received(message.offset, release)
        else:
            self._done(message.offset)

    def _leave_window(self, offset: int) -> None:
        self._in_flight_bytes -= self._in_flight.pop(offset, 0)
        self._sent_before.discard(offset)

    def _done(self, offset: int, durable: Callable[[], None] | None = None) -> None:
        self._leave_window(offset)
        self.reading.done(offset)
        self._reporting.gather(self, durable)
