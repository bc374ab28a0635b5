"""Keeps a persistent session that has moved here from getting a QoS 0 message again (I4). No I/O.

The router can write a message to both of its nodes: its table has the former one, or a restart routes the message anew.
If this node reads it only after the move, the client may have had it. Nothing tells whether it did, and QoS 0 may be
lost while a client is away. So the session gets nothing from the downlink that was published before the move.
"""

from dataclasses import dataclass, replace
from itertools import zip_longest

from edge.gateway.matching.local import Subscription
from sluicemq.contracts.routed_record import includes


@dataclass(slots=True)
class Move:
    """A session's arrival from another node."""

    floors: tuple[int, ...] | None = None
    """The highest offset of each partition of `tbmq.msg.all` at that time. The CONNACK waits until they are known."""

    def is_newer_than(self, partition: int, offset: int) -> bool:
        """Whether the message at this position may predate the move."""
        return self.floors is None or includes(self.floors, partition, offset)

    def on_downlink(self, subscription: Subscription) -> Subscription:
        """A subscription as the downlink serves it: as if it had begun no earlier than the move."""
        pairs = zip_longest(subscription.floors, self.floors or (), fillvalue=-1)
        return replace(subscription, floors=tuple(map(max, pairs)))
