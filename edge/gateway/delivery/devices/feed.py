"""Sends one DEVICE's messages in log order.

Nothing is queued in the MQTT core: a message stays in the buffer until the window and the socket have room, and its
packet id is free.
"""

from collections.abc import Callable, Collection
from itertools import islice

from edge.gateway.delivery.devices.acknowledgements import Acknowledgements
from edge.gateway.delivery.devices.buffer import Buffer
from edge.gateway.delivery.large_writes import claim_for
from edge.gateway.delivery.requeuing import Requeuing
from edge.gateway.delivery.sender import Earlier, Sender
from edge.mqtt.events import DeliveryCompleted, DeliveryReceived
from edge.mqtt.states import State
from sluicemq.contracts.persisted_record import Message


class Feed:
    """From a buffer to one connection."""

    def __init__(
        self,
        sender: Sender,
        buffer: Buffer,
        acknowledgements: Acknowledgements,
        replenish: Callable[[Buffer], None],
        sent: Collection[int] | None,
        requeuing: Requeuing,
    ) -> None:
        """`sent` has the offsets that get DUP; if it is None, the first window of the backlog does."""
        self._sender = sender
        self._connection = sender.connection
        self._buffer = buffer
        self._acknowledgements = acknowledgements
        self._replenish = replenish
        self._sent_before = set(sent or ())
        self._last_sent_as = {self._sender.id_of(at): at for at in sorted(self._sent_before)}
        self._maybe_sent = sender.window if sent is None else 0
        self._is_sent_unknown = sent is None
        self._releases = buffer.releases
        self._requeuing = buffer.ahead.requeuing = requeuing
        requeuing.sent = self._sent_before
        requeuing.is_sent_unknown = sent is None

    @property
    def is_sent_partial(self) -> bool:
        """Whether a lost node may have sent messages that this feed has not reached."""
        return self._is_sent_unknown and self.progress() is not None

    def pump(self) -> None:
        """Send as much as the window allows, PUBRELs first."""
        sender = self._sender
        backlog = self._buffer.backlog
        unsent = self._buffer.unsent
        if backlog is None:
            return
        self._requeuing.sweep(unsent)
        releases = len(self._releases)
        while self._releases and sender.can_release(self._releases[0]):
            self._release(self._releases.popleft())
        sender.release_written()
        ahead = self._buffer.ahead
        queued = len(unsent)
        while unsent and not self._releases and sender.can_send(unsent[0].offset, unsent[0]):
            if unsent[0].is_copy and not sender.copies.is_decided(unsent, self._pump_if_open):
                break
            if not sender.can_write(claim_for(unsent[0])):
                break
            message = unsent.popleft()
            ahead.size -= message.memory_bytes
            if ahead.shared.size:
                ahead.shared.remove(message.offset)
            earlier = Earlier.SENT if message.offset in self._sent_before else Earlier.UNSENT
            if self._is_sent_unknown and message.offset <= backlog.last_offset:
                earlier = Earlier.POSSIBLY_SENT
                if self._maybe_sent:
                    self._maybe_sent -= 1
                    earlier = Earlier.PROBABLY_SENT
            if not sender.send(message, earlier):
                self._drop(message)
        if unsent and unsent[0].is_shared:
            sender.announcements.announce(unsent)
        if sender.is_waiting:
            self._acknowledgements.hurry()
        has_sent = len(unsent) < queued
        ahead.pumped(sender, has_sent=has_sent)
        self._replenish(self._buffer)
        # A flush also releases the packets that wait for the backlog, which may have turned out to be empty.
        if has_sent or len(self._releases) < releases or self._connection.has_initial_messages:
            self._connection.changed()

    def _pump_if_open(self) -> None:
        if self._connection.core.state is not State.CLOSED:
            self.pump()

    def progress(self, end: int = 0) -> int | None:
        """The offset that it has reached; None once the backlog and all messages before `end` are sent."""
        buffer = self._buffer
        if buffer.backlog is None:
            return -1
        offset = buffer.unsent[0].offset if buffer.unsent else buffer.complete
        return offset if offset < max(end, buffer.backlog.last_offset + 1) else None

    def has_sent(self, end: int) -> bool:
        """Whether its backlog and all messages before `end` are sent or dropped."""
        return self.progress(end) is None

    def refresh(self) -> None:
        """Have `has_sent` advance although the client gets no message."""
        self._buffer.refresh()

    def unacknowledged(self) -> list[int] | None:
        """The offsets that this or an earlier connection has sent; None if nothing new is known."""
        buffer = self._buffer
        if buffer.backlog is None:
            return None
        outstanding = range(buffer.last_offset + 1, buffer.backlog.last_offset + 1)
        unsent = [message.offset for message in buffer.unsent]
        if outstanding and self._maybe_sent > len(unsent):
            return None
        sent = buffer.sizes.keys() - unsent
        sent.difference_update(self._requeuing.pending)
        sent.update(at for at in self._sent_before if at in buffer.sizes or at in outstanding)
        # `_release` relies on this: a message that still waits for its packet id is never listed.
        taken = self._sender.reserved | {self._sender.id_of(at) for at in (*sent, *self._releases)}
        for at in islice(unsent, self._maybe_sent):
            if at <= buffer.backlog.last_offset and self._sender.id_of(at) not in taken:
                sent.add(at)
                taken.add(self._sender.id_of(at))
        return sorted(sent)

    def completed(self, event: DeliveryCompleted) -> None:
        """Handle PUBACK, PUBCOMP or a negative PUBREC."""
        if isinstance(offset := event.message.tag, int):
            self._buffer.free(offset)
            durable = self._sender.complete(offset, event.packet_id, self.pump)
            self._acknowledgements.acked(self._connection, offset, durable)

    def received(self, event: DeliveryReceived) -> None:
        """Log PUBREC, then send PUBREL (I5)."""
        if isinstance(offset := event.message.tag, int):
            self._acknowledgements.received(self._connection, offset, self._sender.reception(event.packet_id))

    def _drop(self, message: Message) -> None:
        if (release := self._sender.abandonment(message)) is not None:
            self._acknowledgements.abandoned(self._connection, message.offset, release)
        else:
            self._buffer.free(message.offset)
            self._acknowledgements.discarded(self._connection, message.offset)

    def _release(self, offset: int) -> None:
        if self._last_sent_as.get(self._sender.id_of(offset), -1) > offset:
            # Its packet id was reused, so it is complete: a stalled node logged the PUBREC after the PUBCOMP.
            self._acknowledgements.acked(self._connection, offset)
        else:
            self._sender.release(offset)
