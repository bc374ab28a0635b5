"""How an edge learns that nothing more is on its way into the queues of its persistent sessions."""

from sluicemq.contracts.link.forwarding import ClientId
from sluicemq.contracts.link.messages import Event, Query


class QueueEnds(Event, frozen=True):
    """End offsets, read after the router had written all that was published before the query."""

    queues: tuple[int, ...]
    """Those of the APPLICATIONs' topics, or of the partitions of `tbmq.msg.persisted`. Empty if Kafka failed."""
    publishes: tuple[int, ...] = ()
    """Those of `tbmq.msg.all`."""


class AwaitQueues(Query[QueueEnds], frozen=True):
    """Wait for the router."""

    applications: tuple[ClientId, ...] = ()
    """Without any, the query is for all DEVICEs."""
