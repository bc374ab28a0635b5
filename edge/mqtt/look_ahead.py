"""Subscription changes that begin before their turn, because nothing that they pass can affect them (I15).

A caller that subscribes to a reply topic, publishes and unsubscribes would wait for Kafka at every packet. Instead, its
waiting changes begin together, and then its waiting publishes. Changes keep their order among each other, a publish
still waits for all earlier changes, and the answers are sent in the order of the packets.
"""

from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from itertools import islice

from edge.mqtt.errors import RemoteProtocolError
from edge.mqtt.packets import Publish, SubAck, Subscribe, UnsubAck, Unsubscribe
from edge.mqtt.protocol import PacketType, ProtocolVersion
from edge.mqtt.reading import READERS, STEP_BYTES
from sluicemq.formats.topics import overlaps

Change = Subscribe | Unsubscribe
Answer = SubAck | UnsubAck

# One search must not stall the caller (I10).
MOST_PACKETS = 300
_MOST_BYTES = 256 << 10
_MOST_COMPARED = 100_000  # characters, where wildcards rule out a lookup


class _Placeholder(bytes):
    """A body that no packet has."""


BEGUN = _Placeholder()
"""Takes the place of a change in the backlog."""


def filters_of(change: Change) -> Iterable[str]:
    """The filters that it adds or removes."""
    return (
        change.filters
        if isinstance(change, Unsubscribe)
        else [subscription.filter for subscription in change.subscriptions]
    )


class _Names:
    """The topics and filters of the packets that a change would pass."""

    def __init__(self) -> None:
        self._plain: set[str] = set()
        self._wild: set[str] = set()
        self._budget = _MOST_COMPARED

    def add(self, name: str) -> None:
        if name.startswith("$"):  # shared, exclusive and delayed names stand for other ones
            self._budget = 0
        (self._wild if _is_wild(name) else self._plain).add(name)

    def may_affect(self, filter: str) -> bool:
        if self._budget <= 0 or filter.startswith("$") or filter in self._plain:
            return True
        others = self._wild | self._plain if _is_wild(filter) else self._wild
        self._budget -= sum(len(filter) + len(other) for other in others)
        return self._budget <= 0 or any(overlaps(filter, other) for other in others)


def _is_wild(name: str) -> bool:
    return "+" in name or "#" in name


def independent_changes(
    unconfirmed: Iterable[Change],
    backlog: Iterable[tuple[int, bytes]],
    version: ProtocolVersion,
    aliases: Mapping[int, str],
) -> Iterator[tuple[int, Change]]:
    """The waiting changes that can begin now, with their positions. No publish may be in progress."""
    names = _Names()
    size = 0
    change_bytes = 0
    for change in unconfirmed:
        for filter in filters_of(change):
            names.add(filter)
    for position, (first, body) in enumerate(islice(backlog, MOST_PACKETS)):
        size += len(body)
        if first >> 4 != PacketType.PUBLISH:
            change_bytes += len(body)
        if size > _MOST_BYTES or change_bytes > STEP_BYTES:
            return
        try:
            packet = READERS[first >> 4](first, body, version)
        except RemoteProtocolError:
            return  # it is reported in its turn, and nothing after it takes effect
        if isinstance(packet, Publish):
            # If a waiting publish redefines the alias, its topic is among the names too.
            if not (topic := packet.topic or aliases.get(packet.properties.topic_alias or 0)):
                return
            names.add(topic)
        elif isinstance(packet, Subscribe | Unsubscribe):
            if any(map(names.may_affect, filters_of(packet))):
                return
            for filter in filters_of(packet):
                names.add(filter)
            yield position, packet


class LookAhead:
    """The changes that one search has begun, until all their answers are sent."""

    def __init__(self, changes: int, packets: int) -> None:
        self.unconfirmed = changes
        self.confirmed: deque[Answer] = deque()
        """With `unconfirmed`, the changes whose placeholders are in the backlog."""
        self.packets_left = packets
        """The rest of those that waited at the search. Endless further publishes must not hold back the answers."""
        self.unsent: deque[Answer | int] = deque()
        """Answers that wait for earlier publishes, and the packet ids of the publishes that follow them."""

    @property
    def is_over(self) -> bool:
        """Whether nothing is out of order any more."""
        return not (self.unconfirmed or self.confirmed or self.unsent)

    def take_unsent(self, before: int | None = None) -> Iterator[Answer]:
        """The answers that precede the publish with this packet id; by default, all."""
        if before is None or before in self.unsent:
            while self.unsent and (item := self.unsent.popleft()) != before:
                if not isinstance(item, int):
                    yield item
