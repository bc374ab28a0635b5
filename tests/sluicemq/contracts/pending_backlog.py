"""The plainest fold of a client's records, which tests compare the real ones with."""

from collections.abc import Iterable, Mapping

from sluicemq.contracts.persisted_record import Event, EventKind


class PendingBacklog[T]:
    """One client's unacknowledged messages. `T` is the caller's message type."""

    def __init__(self, pending: Mapping[int, T] | None = None, received: Iterable[int] = ()) -> None:
        self.pending: dict[int, T] = dict(pending or {})
        """Messages to be sent as PUBLISH, by offset, in ascending order."""
        self.received_offsets: set[int] = set(received)
        """Offsets that got a PUBREC. Only PUBREL is resent, so the message is not kept."""

    def add(self, offset: int, message: T) -> None:
        """Add a deduplicated message. Offsets ascend, but may restart when the log is reread."""
        self.pending[offset] = message

    def apply(self, event: Event) -> None:
        """Apply an event of this client."""
        if event.kind is EventKind.ACKED:
            self.acked(event.offsets)
        elif event.kind is EventKind.RECEIVED:
            self.received(event.offsets)
        elif event.kind is EventKind.CLEARED:
            self.cleared(event.offset)

    def acked(self, offsets: Iterable[int]) -> None:
        """Remove completed messages. Unknown offsets are ignored."""
        for offset in offsets:
            self.pending.pop(offset, None)
            self.received_offsets.discard(offset)

    def received(self, offsets: Iterable[int]) -> None:
        """Record PUBRECs, even for messages that a limit has since dropped: the client still expects PUBREL."""
        for offset in offsets:
            self.pending.pop(offset, None)
            self.received_offsets.add(offset)

    def cleared(self, below: int) -> None:
        """Discard everything below an offset."""
        self.pending = {offset: message for offset, message in self.pending.items() if offset >= below}
        self.received_offsets = {offset for offset in self.received_offsets if offset >= below}
