"""The uplink of an edge with a spool.

Records that are not spooled wait in memory for the messages published before them. A will, a subscription or a retained
read therefore follows the client's messages, as it does without a spool (I9, I15).
"""

from collections import deque
from typing import override

from edge.gateway.link.uplink import UplinkRecord, UplinkWriter
from edge.gateway.spool.batches import Batch, join_messages
from edge.gateway.spool.drain import Drain
from edge.gateway.spool.errors import SpoolError
from edge.gateway.spool.spool import Spool
from sluicemq.contracts.link.envelope import PUBLISH, Envelope, SpoolPosition
from sluicemq.contracts.link.leases import UNORDERED_KINDS, Committed, Leave
from sluicemq.contracts.link.messages import Request
from sluicemq.contracts.link.port import FENCED, InboundMessage
from sluicemq.contracts.link.spooled import MAX_MESSAGES, SPOOLED
from sluicemq.kafka_io import KafkaError, Message
from sluicemq.kafka_io.appender import Appender

_LARGE_BYTES = 64 << 10  # such a message travels alone, so that its record fits wherever the message does


class SpoolingUplink(UplinkWriter):
    """One for each incarnation."""

    def __init__(self, topic: str, incarnation: str, appender: Appender, spool: Spool) -> None:
        super().__init__(topic, incarnation, appender)
        self._spool = spool
        self._drain: Drain | None = None
        self._epoch = 0
        self._sent = spool.backlog.forwarded
        self._queue: deque[tuple[int, UplinkRecord]] = deque()
        """Each record with the sequence number of the message that it follows."""

    def start(self) -> None:
        """Forward the spool from its oldest message on, once a coordinator has answered `Join`."""
        self._stop_drain()
        self._drain = Drain(self._spool, self._forward)
        self._spool.is_draining = True

    def close(self) -> None:
        """End the incarnation. What is spooled goes to the next one; all else that waits is settled with `FENCED`."""
        self._stop_drain()
        self._spool.has_delay_room = self._spool.has_retained_room = True  # nobody is left to ask
        waiting = [*self._uncommitted.values(), *(queued.done for _, queued in self._queue if queued.done)]
        self._uncommitted.clear()
        self._queue.clear()
        for done in waiting:
            done(FENCED)

    def publish(self, message: InboundMessage) -> None:
        """Spool a message, unless it or an earlier one of its connection needs the coordinator's answer (I3)."""
        if self._spool.accepts(message) and message.connection_id not in self._last_waiting:
            self._spool.publish(message)
        else:
            super().publish(message)

    @override
    def request(self, request: Request, epoch: int) -> int:
        if isinstance(request, Leave):
            self._leave()
        elif epoch != self._epoch and self._drain is not None:
            self.start()  # what was in flight may have outlived the uplink's retention
        self._epoch = epoch
        return super().request(request, epoch)

    @override
    def committed(self, event: Committed) -> None:
        self._spool.has_delay_room = event.has_delay_room
        self._spool.has_retained_room = event.has_retained_room
        if event.spooled is not None and self._drain is not None:
            self._drain.committed(event.spooled)
        super().committed(event)

    def _stop_drain(self) -> None:
        if self._drain is not None:
            self._drain.stop()
            self._drain = None
            self._spool.is_draining = False

    def _leave(self) -> None:
        """Leave the backlog on disk but report the connections' ends, or clients that left cleanly would get wills."""
        self._stop_drain()
        while self._queue:
            if (record := self._queue.popleft()[1]).envelope.kind != PUBLISH:
                super()._send(record)

    def _send(self, record: UplinkRecord) -> None:
        if self._sent >= self._spool.last or record.envelope.kind in UNORDERED_KINDS:
            super()._send(record)
        else:
            self._queue.append((self._spool.last, record))

    def _forward(self, position: SpoolPosition, batch: Batch) -> None:
        """One record for the batch, unless queued records belong between its messages."""
        messages = batch.messages()
        queue = self._queue
        while messages:
            count = min(len(messages), MAX_MESSAGES)
            if queue:
                count = min(count, max(queue[0][0] - position.sequence + 1, 1))
            if count > 1 and len(messages[count - 1]) > _LARGE_BYTES:  # only a batch's last one can be
                count -= 1
            header = Envelope(SPOOLED, self._incarnation, spooled=position).header()
            self._appender.enqueue(
                self._topic, join_messages(messages[:count]), b"", [header], self._appended, 0
            )
            del messages[:count]
            self._sent = position.sequence + count - 1
            position = SpoolPosition(position.stream, self._sent + 1, position.at_ms, is_oldest=False)
            while queue and queue[0][0] <= self._sent:
                super()._send(queue.popleft()[1])

    def _appended(self, error: KafkaError | None, record: Message) -> None:
        if error is None:
            return
        if error.code() == KafkaError.MSG_SIZE_TOO_LARGE:
            raise SpoolError(
                f"A spooled message is too large for {self._topic}. Run `sluicemq topics repair --max-packet-size` "
                "with the largest NETTY_MAX_PAYLOAD_SIZE that this edge has had, and restart the coordinators."
            )
        self._reported(0, None, error, record)
