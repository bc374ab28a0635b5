"""Finds the queued messages that an ended DEVICE session returns to its share groups, before its queue is cleared.

A QoS 2 message that was sent never goes to another member [MQTT-4.8.2-5]; a QoS 1 message does.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Iterator, Sequence

from contracts import publish_record
from contracts.persisted_record import ACKNOWLEDGEMENTS, Event, EventKind, Message
from contracts.session_event import DEVICE
from contracts.shared_record import is_group
from coordinator.forwarding.backlogs import Backlogs
from coordinator.sessions.effects import Clear, Effect, Recover, Release, Return
from sluicemq.formats.errors import RecordError


class Releases:
    """Reads the queues of ended sessions."""

    def __init__(self, backlogs: Backlogs | None) -> None:
        """`backlogs` is None without a session store."""
        self._backlogs = backlogs

    def returns(self, effects: Sequence[Effect], trimmed: Callable[[Release, range], None]) -> list[Return]:
        """All that one transaction returns, each message once. The sessions' tombstones must be durable.

        `trimmed` is told of a queue's messages that only the log has. There may be too many for one transaction.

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

        cleared = {one.client_id for one in effects if isinstance(one, Clear | Release)}
        for effect in effects:
            if isinstance(effect, Release):
                queue = backlogs.read(effect.client_id)
                queued = unseen(queue.messages)
                returned = {one.offset: one for one in returned_of(effect, queued)}
                sent = [one for one in queued if one.offset not in returned]
                returns.append(Return(effect.client_id, DEVICE, list(returned.values()), sent))
                if queue.trimmed:
                    trimmed(effect, queue.trimmed)
            elif isinstance(effect, Recover) and effect.offsets:
                records = backlogs.since(effect.client_id, min(effect.offsets))
                has_queue = effect.has_queue and effect.client_id not in cleared
                late = stranded(set(effect.offsets), records, has_queue=has_queue)
                returns.append(Return(effect.client_id, DEVICE, unseen(late)))
        return returns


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


def stranded(
    offsets: Container[int], records: Iterable[Message | Event], *, has_queue: bool
) -> list[Message]:
    """The messages at these offsets that are neither complete nor in the queue of a session."""
    unfinished: dict[int, Message] = {}
    cleared = 0
    for record in records:
        if isinstance(record, Message):
            if record.offset in offsets:
                unfinished[record.offset] = record
        elif record.kind is EventKind.CLEARED:
            cleared = record.offset
        elif record.kind in ACKNOWLEDGEMENTS:
            for offset in record.offsets:
                unfinished.pop(offset, None)
    return [one for one in unfinished.values() if one.offset < cleared or not has_queue]
