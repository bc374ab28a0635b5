"""Keeps a topic's retained and live messages from going backwards in a persistent session (I9).

A coordinator appends copies of retained messages to the session's log and the router appends live messages, so either
can overtake the other.

For example, `valve` has the retained value "open" when a client subscribes, and a device publishes "closed" with RETAIN
at that moment. The router's "closed" reaches the session's log first, and the coordinator's copy of "open" second.
Delivering both in that order would leave the client believing "open" for good. Each carries the offset at which it was
published, so this module notices that the copy is older than what was sent, and the copy is left out. In the opposite
race the copy is the newer one, and a live message from before it is left out.

No I/O; only the most recent topics are remembered, and passed on to the next connection.
"""

import sys
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from itertools import islice

from edge.gateway.matching.history import IN_TRANSIT_MS
from edge.gateway.matching.local import Subscription
from sluicemq.contracts.persisted_record import Message
from sluicemq.contracts.retained_record import CopyOf, decode_copy, is_later
from sluicemq.contracts.session_event import SentValue
from sluicemq.contracts.wall_clock import epoch_ms

_REMEMBERED = 1_000  # topics with a recent RETAIN; a copy that races with one arrives within this many
_STORED_BYTES = 32 << 10  # they must fit in the session's record


@dataclass(slots=True)
class _Sent:
    """Offsets in one partition of `tbmq.msg.all`."""

    partition: int
    retained: int = -1
    """The newest live message that was published with RETAIN."""
    floors: dict[str, int] = field(default_factory=dict)
    """By filter, the copy sent for a new subscription. Its publisher's earlier messages predate that subscription."""
    at_ms: int = 0
    """When the latest of these was sent."""
    ahead: int = -1
    publisher: str = ""
    """As in `SentValue`."""
    subscribes: int = 0
    """How many repeated SUBSCRIBEs of this connection preceded `retained`."""

    def replaces(self, copy: CopyOf, filter: str) -> bool:
        """Whether a later value than this copy was sent."""
        offset = max(self.retained, self.floors.get(filter, -1))
        if offset < 0:
            return False
        return is_later((self.partition, offset), (copy.partition, copy.offset), copy.moved_to)


class LastSent:
    """The retained values that were sent last, by topic."""

    def __init__(self, stored: Iterable[SentValue] = ()) -> None:
        self._sent = {
            value.topic: _Sent(
                value.partition, value.live, dict(value.copies), value.at_ms, publisher=value.publisher
            )
            for value in stored
        }
        self._subscribes = 0
        self._repeated: dict[str, tuple[int, Callable[[str], None]]] = {}
        """By filter, the number of its latest repeated SUBSCRIBE, and the callback for an outdated copy."""

    def subscribed_again(self, filter: str, on_outdated: Callable[[str], None]) -> None:
        """Call back with each topic whose copy is older than a value that was sent before now."""
        if self._sent:
            self._subscribes += 1
            self._repeated.pop(filter, None)
            self._repeated[filter] = self._subscribes, on_outdated
            if len(self._repeated) > _REMEMBERED:
                del self._repeated[next(iter(self._repeated))]

    def stored(self) -> tuple[SentValue, ...]:
        """For the session's next connection: the latest values that fit."""
        values = []
        room = _STORED_BYTES
        for topic, sent in reversed(self._sent.items()):
            copies = tuple(sent.floors.items())
            value = SentValue(
                topic, sent.partition, sent.at_ms, sent.retained, copies, sent.ahead, sent.publisher
            )
            if (room := room - len(ascii(value))) < 0:
                break
            values.append(value)
        return tuple(reversed(values))

    def add_ahead(self, positions: Mapping[str, tuple[int, int]]) -> None:
        """Add the QoS 0 copies that are ahead of the downlink at the connection's end, by topic."""
        for topic, (partition, offset) in islice(positions.items(), _REMEMBERED):
            self._entry(topic, partition).ahead = offset

    def forget_old(self) -> None:
        """Drop the values that no message in transit can predate. The session's queue must be empty."""
        oldest = epoch_ms() - IN_TRANSIT_MS
        self._sent = {topic: sent for topic, sent in self._sent.items() if sent.at_ms > oldest}

    def record_if_current(
        self,
        message: Message,
        filters: Mapping[str, Subscription],
        *,
        retain: bool = False,
        publisher: str = "",
        had_filter: bool = False,
    ) -> bool:
        """Record a message as sent, unless it is outdated. Returns whether it is current.

        Args:
            message: A live message, or a copy of a retained one.
            filters: The client's matching subscriptions. The message must be outdated for all of them.
            retain: Whether it was published with RETAIN.
            publisher: Its client id.
            had_filter: Whether messages of an ended subscription to its filter can still follow.
        """
        if message.is_copy:
            return self._record_copy_if_current(message, filters[message.filter], publisher, had_filter)
        if not retain and message.topic not in self._sent:
            return True
        sent = self._entry(message.topic, message.source_partition)
        offset = message.source_offset
        # A slow publish can follow what others have published after the SUBACK.
        must_precede = retain or publisher == sent.publisher
        if must_precede and all(offset <= sent.floors.get(filter, -1) for filter in filters):
            return False
        if retain:
            sent.retained = max(sent.retained, offset)
            sent.at_ms = epoch_ms()
            sent.subscribes = self._subscribes
        return True

    def _record_copy_if_current(
        self, message: Message, subscription: Subscription, publisher: str, had_filter: bool
    ) -> bool:
        copy = decode_copy(message.source_partition, message.source_offset, message.headers)
        may_race = copy.is_new and not subscription.is_newer_than(copy.partition, copy.offset)
        needs_floor = may_race or (copy.is_new and had_filter)
        sent = self._sent.get(message.topic)
        if sent is None and not needs_floor:
            return True  # a large read must not evict the topics that do race
        if sent is not None and sent.replaces(copy, message.filter):
            if (repeated := self._repeated.get(message.filter)) and not copy.is_new:
                number, on_outdated = repeated
                if sent.subscribes < number:
                    on_outdated(message.topic)
            return False
        sent = self._entry(message.topic, copy.partition)
        if needs_floor:
            sent.floors[message.filter] = copy.offset
            sent.at_ms = epoch_ms()
            sent.publisher = publisher
        # What the client received before it made this subscription does not replace the copy [MQTT-3.3.1-9].
        was_sent_live = may_race and sent.retained == copy.offset
        return not was_sent_live

    def _entry(self, topic: str, partition: int) -> _Sent:
        sent = self._sent.pop(topic, None)  # reinserted, so the least recently used comes first
        if sent is None or sent.partition != partition:
            sent = _Sent(partition)
        self._sent[sys.intern(topic)] = sent  # all subscribers share a long topic
        if len(self._sent) > _REMEMBERED:
            del self._sent[next(iter(self._sent))]
        return sent
