"""Finds the queued messages that an ended DEVICE session returns to its share groups, before its queue is cleared.

A QoS 2 message that was sent never goes to another member [MQTT-4.8.2-5]; a QoS 1 message does.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Container, Iterable, Iterator, Sequence

from contracts import publish_record
from contracts.persisted_record import ACKNOWLEDGEMENTS, Event, EventKind, Message
from contracts.session_event import DEVICE
from contracts.shared_record import is_group
from coordinator.forwarding.backlogs import Backlogs, Queue
from coordinator.sessions.effects import Clear, Effect, Recover, Release, Return
from sluicemq.formats.errors import RecordError

MOST_RETURNED_BYTES = 4 << 20
"""A transaction takes no further queue's first page once it has this much, because CONNECTs wait for it."""


class Releases:
    """Reads the queues of ended sessions."""

    def __init__(self, backlogs: Backlogs | None) -> None:
        """`backlogs` is None without a session store."""
        self._backlogs = backlogs

    def returns(self, effects: Sequence[Effect], trimmed: Callable[[Release, range], None]) -> list[Return]:
        """All that one transaction returns, each message once. The sessions' tombstones must be durable.

        `trimmed` is told where the log has the rest: what the store has trimmed, and what does not fit (I24).

        Raises:
            KafkaException, StoreUnavailableError, StaleStateError: A queue cannot be read.
        """
        returns = [one for one in effects if isinstance(one, Return)]
        if (backlogs := self._backlogs) is None:
            return returns
        seen = {
            (one.client_id, m.offset) for one in returns if one.client_type == DEVICE for m in one.messages
        }

        def unseen(messages: Iterable[Message]) -> list[Message]:
            new = [
                one for one in messages if is_group(one.filter) and (one.client_id, one.offset) not in seen
            ]
            seen.update((one.client_id, one.offset) for one in new)
            return new

        # Only a client's first release finds its queue.
        releases = {one.client_id: one for one in reversed(effects) if isinstance(one, Release)}
        room = MOST_RETURNED_BYTES
        for client_id, queue in backlogs.read_all(releases):
            shared = unseen(queue.messages)
            first = shared if room > 0 else []
            room -= sum(one.memory_bytes for one in first)
            later = [*(one.offset for one in shared[len(first) :]), *queue.unread_shared]
            seen.update((client_id, offset) for offset in queue.unread_shared)
            returns.append(_released(releases[client_id], queue, first, has_more=bool(later)))
            if ends := [*later, *queue.trimmed[:1], *queue.trimmed[-1:]]:
                trimmed(releases[client_id], range(min(ends), max(ends) + 1))
        for client_id, offsets in _stranded_offsets(effects, backlogs):
            returns.append(Return(client_id, DEVICE, unseen(backlogs.logged(client_id, offsets))))
        return returns


class _LateDeliveries:
    """What has become of the messages that a dispatcher queued for a member after it had left."""

    def __init__(self, offsets: Iterable[int] = ()) -> None:
        self.unfinished = set(offsets)
        self._cleared = 0

    def take(self, record: Message | Event) -> None:
        """Apply the member's next record."""
        if isinstance(record, Message):
            return
        if record.kind is EventKind.CLEARED:
            self._cleared = record.offset
        elif record.kind in ACKNOWLEDGEMENTS:
            self.unfinished.difference_update(record.offsets)

    def is_stranded(self, offset: int, *, has_queue: bool) -> bool:
        """Whether a message is neither complete nor in the queue of a session."""
        return offset in self.unfinished and (offset < self._cleared or not has_queue)


def _stranded_offsets(effects: Sequence[Effect], backlogs: Backlogs) -> Iterator[tuple[str, list[int]]]:
    """Each member's late messages that no session will deliver. CONNECTs wait for this, so it reads the log once."""
    recoveries = [one for one in effects if isinstance(one, Recover) and one.offsets]
    cleared = {one.client_id for one in effects if isinstance(one, Clear | Release)}
    late: defaultdict[str, _LateDeliveries] = defaultdict(_LateDeliveries)
    for one in recoveries:
        late[one.client_id].unfinished.update(one.offsets)
    for record in backlogs.since_all({client_id: min(own.unfinished) for client_id, own in late.items()}):
        late[record.client_id].take(record)
    for one in recoveries:
        own, has_queue = late[one.client_id], one.has_queue and one.client_id not in cleared
        if offsets := sorted(at for at in one.offsets if own.is_stranded(at, has_queue=has_queue)):
            yield one.client_id, offsets


def _released(release: Release, queue: Queue, shared: Sequence[Message], *, has_more: bool) -> Return:
    returned = {one.offset: one for one in returned_of(release, shared)}
    sent = [one for one in shared if one.offset not in returned]
    others = (
        sum(not is_group(one.filter) for one in queue.messages) + len(queue.unread) - len(queue.unread_shared)
    )
    return Return(
        release.client_id,
        DEVICE,
        list(returned.values()),
        sent,
        discarded=others if has_more else 0,
        has_more=has_more,
    )


def returned_of(release: Release, queued: Iterable[Message]) -> Iterator[Message]:
    """The queued messages that other members may receive."""
    below_2, sent = release.below_qos_2, set(release.sent or ())
    for message in queued:
        was_sent = release.sent is None or message.offset in sent
        if is_group(message.filter) and (not was_sent or is_below_qos_2(message, below_2)):
            yield message


def is_below_qos_2(message: Message, groups_below_2: Container[str]) -> bool:
    """Whether a delivery may be repeated, given the groups that its member has subscribed to at QoS 0 or 1."""
    try:
        return message.filter in groups_below_2 or publish_record.decode(b"", b"", message.headers).qos < 2
    except RecordError:
        return False


def stranded(offsets: Iterable[int], records: Sequence[Message | Event], *, has_queue: bool) -> list[Message]:
    """One member's messages at these offsets that are neither complete nor in the queue of a session."""
    late = _LateDeliveries(offsets)
    for record in records:
        late.take(record)
    messages = (one for one in records if isinstance(one, Message))
    return [one for one in messages if late.is_stranded(one.offset, has_queue=has_queue)]
