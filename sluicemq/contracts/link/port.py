"""What an edge asks of a coordinator.

There are two implementations: direct calls in one process (`coordinator.local_link`), and a pair of Kafka topics
(`edge.gateway.link.remote`). Every method and callback runs in the edge's event loop, and no callback runs before the
call that took it has returned.

Publishes and records are durable and take effect once. Requests only change a coordinator's memory, so an edge repeats
those that still matter on `CoordinatorChanged`.
"""

from collections.abc import Callable, Sequence
from enum import StrEnum
from typing import NamedTuple, Protocol

from sluicemq.contracts.link.messages import Event, Query, Request
from sluicemq.contracts.record_sizes import record_bytes
from sluicemq.contracts.retained_record import Acceptance
from sluicemq.formats.headers import Headers


class Log(StrEnum):
    """The cluster-wide topics that an edge contributes to. Records have the format of the topic."""

    SESSION_EVENTS = "session"
    ANNOUNCEMENTS = "announcement"
    """The session events that precede a share group's QoS 2 deliveries. Always fenced, so an owner has them all."""
    SUBSCRIPTIONS = "subscription"
    ACKNOWLEDGEMENTS = "acknowledgement"
    DISCARDS = "discard"
    """Events for messages that the edge dropped. Always fenced: another connection may want those."""
    COMMAND_ANSWERS = "command-answer"
    STATES = "state"
    HISTORY = "history"
    TRACE_STEPS = "trace-step"


BEST_EFFORT = frozenset({Log.COMMAND_ANSWERS, Log.STATES, Log.HISTORY, Log.TRACE_STEPS})
"""Their records are dropped while Kafka is behind, and report no result."""


class Result(NamedTuple):
    """The outcome of a write."""

    error: str | None = None
    """Why the record was rejected; None if it is durable."""
    partition: int = -1
    offset: int = -1
    """The position of a publish in `tbmq.msg.all`, or of a subscription in its log; -1 if unknown."""


FENCED = Result("the session has moved to another connection")
"""Nothing was written. The client must get no answer; it repeats the packet wherever it is now."""

Done = Callable[[Result], None]


class InboundMessage:
    """A message on its way to `tbmq.msg.all`. The sender subclasses it to receive the result."""

    __slots__ = (
        "accepted",
        "client_id",
        "connection_id",
        "exchange",
        "headers",
        "payload",
        "qos",
        "retain",
        "topic",
    )

    topic: str
    """As published, including a `$delayed/` prefix."""
    payload: bytes
    qos: int
    retain: bool
    headers: Headers
    """Those of `sluicemq.contracts.publish_record`, without the packet id and routes."""
    client_id: str
    connection_id: str
    """Empty if no client published it."""
    exchange: int
    """The packet id of a persistent session's QoS 2 publish, otherwise 0. The coordinator logs that exchange."""
    accepted: Acceptance | None
    """Only with RETAIN; None for now."""

    def __init__(
        self,
        topic: str,
        payload: bytes,
        qos: int,
        retain: bool,
        headers: Headers,
        client_id: str = "",
        connection_id: str = "",
        exchange: int = 0,
    ) -> None:
        self.topic = topic
        self.payload = payload
        self.headers = headers
        self.qos = qos
        self.retain = retain
        self.client_id = client_id
        self.connection_id = connection_id
        self.exchange = exchange
        self.accepted = None

    @property
    def record_bytes(self) -> int:
        """The size of its Kafka record, without routes."""
        return record_bytes(self.topic.encode(), self.payload, self.headers)

    def is_withdrawn(self) -> bool:
        """Whether it must not be written any more; it is then settled with `FENCED`."""
        return False

    def settle(self, result: Result) -> None:
        """Called once, when the publisher may be answered."""


def call_each(callbacks: Sequence[Done | None], result: Result) -> None:
    """Report the result of a record to all writes that were merged into it."""
    for done in filter(None, callbacks):
        done(result)


class Link(Protocol):
    """An edge's only way to cluster-wide state."""

    @property
    def is_remote(self) -> bool:
        """Whether the coordinator is another process. The edge then holds a lease, and its writes can be fenced."""

    @property
    def pending(self) -> int:
        """Records that Kafka has not acknowledged yet."""

    @property
    def stalled_for(self) -> float:
        """Seconds for which Kafka has acknowledged no write. Any thread may read it.

        Waiting behind a spool does not count: heartbeats and reports pass it, and `Spool.is_behind` covers the rest.
        """

    def publish(self, message: InboundMessage, /) -> None:
        """Publish in the order of the calls. The caller bounds how many messages are unsettled."""

    def append(
        self,
        log: Log,
        key: bytes,
        value: bytes | None,
        headers: Sequence[tuple[str, bytes]] = (),
        done: Done | None = None,
        *,
        connection_id: str = "",
    ) -> None:
        """Append a record, in the order of the calls for each log and key.

        Args:
            log: The destination.
            key: The record's key.
            value: None for a tombstone.
            headers: The record's headers.
            done: Called once the record is durable in that log, or rejected.
            connection_id: On whose behalf, so that a superseded connection cannot change its session.
        """

    def send(self, request: Request) -> None:
        """Send a request. Requests and queries are handled in order; answers and events arrive as they were sent."""

    def ask[AnswerT: Event](self, query: Query[AnswerT], answered: Callable[[AnswerT], None]) -> None:
        """Send a query, and call back once with its answer, however long that takes."""

    def listen[EventT: Event](self, kind: type[EventT], listener: Callable[[EventT], None]) -> None:
        """Receive the events of one type."""
