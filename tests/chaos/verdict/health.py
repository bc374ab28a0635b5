"""Healthy time: when nothing that a delivery needs had failed, and its receiver was connected and able to read.

Every deadline of the verdict is measured in it.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Container, Iterable, Iterator, Sequence
from functools import cached_property
from itertools import zip_longest
from operator import attrgetter

from sluicemq.contracts.presence_record import NODE_LOST
from tests.chaos.history import (
    AFTERMATH,
    EDGE,
    GATEWAY,
    KAFKA,
    NEVER,
    ROUTER,
    STORE,
    Connection,
    Failure,
    History,
    Message,
    Session,
)
from tests.chaos.verdict.periods import Clock, Period, outside

DUE = 30.0
"""Healthy seconds in which a message or answer must arrive. The worst case is a backlog on a saturated machine."""
IN_TRANSIT = 10.0
"""Healthy seconds for which a message can be on its way to one subscriber after it has reached another."""
RECENT = 5.0
"""Seconds in which a running node acts on a packet or a record, and Kafka has the result."""
CLOSING = 1.0
"""Seconds in which a node notices a closed socket."""
_TURN = 0.5
"""Seconds that each message can take a client with Receive Maximum 1: at QoS 2 it waits for two Kafka writes."""
_PATIENCE = 60.0
"""Seconds for which a node waits for a client that acknowledges nothing, if the next message needs that packet id."""
_DELIVERING = (GATEWAY, ROUTER, KAFKA, STORE)
"""Any delivery can need these. An edge concerns only its own clients, and the sink nobody."""


def _periods(failures: Iterable[Failure], aftermath: float = AFTERMATH) -> list[Period]:
    return [Period(failure.began_at, failure.ended_at + aftermath) for failure in failures]


def _withholding(session: Session) -> Iterator[Period]:
    """When the next message can need the packet id of the latest, whose PUBACK a slow client could still send."""
    for arrival, following in zip_longest(session.arrivals, session.arrivals[1:]):
        if arrival.is_forgotten:
            next_at = following.at if following else NEVER
            ended_at = session.connections[arrival.connection].ended_at
            yield Period(arrival.at, min(next_at, ended_at, arrival.at + _PATIENCE))


def busy(session: Session) -> list[Period]:
    """When a slow client was busy with a message."""
    slow = session.arrivals if session.receive_maximum == 1 else ()
    return [Period(arrival.at, arrival.at + arrival.pause + _TURN) for arrival in slow]


class Health:
    """The clocks of one history."""

    def __init__(self, history: History) -> None:
        self._history = history
        self._outages = sorted((*history.failures, *history.offline), key=attrgetter("began_at"))
        self.cluster = Clock(_periods([*history.failed(0, NEVER, _DELIVERING), *history.stalls]))
        """Whoever the receiver is."""
        self._edges = _periods(outage for outage in self._outages if outage.role == EDGE)
        self._clocks: dict[int, Clock] = {}

    def outages(self, start: float, end: float, node: str, roles: Container[str] = ()) -> list[Failure]:
        """As `History.failed`, with the times in which a spooling edge was offline."""
        return [
            outage
            for outage in self._outages
            if (outage.component == node or outage.role in roles) and outage.reaches(start, end)
        ]

    def absences(self, session: Session) -> list[Period]:
        """When a session had no connection, or one to a node that had failed or was offline."""
        return self._absences(session, session.connections, AFTERMATH)

    def unattended(self, session: Session) -> list[Period]:
        """When the cluster can have taken a session for offline. Presence shows which connections it has given up."""
        doubtful = [connection for connection in session.connections if self._may_be_given_up(connection)]
        return self._absences(session, doubtful, 0)

    def _may_be_given_up(self, connection: Connection) -> bool:
        if self._history.presence is not None:
            return connection.user in self._lost or bool(self.offline_at_connect(connection))
        # A lost node closes its connections when it returns, unless it spools.
        node, ended_at = connection.node, connection.ended_at
        return bool(self._history.nodes[node].spools or self.outages(ended_at, ended_at, node))

    @cached_property
    def _lost(self) -> set[str | None]:
        return {
            arrival.change.user
            for arrival in self._history.presence or ()
            if arrival.change.reason == NODE_LOST
        }

    def _absences(self, session: Session, doubtful: Iterable[Connection], aftermath: float) -> list[Period]:
        connected = [
            Period(connection.accepted_at, connection.ended_at) for connection in session.connections
        ]
        cut_off = [
            Period(max(start, connection.accepted_at), min(end, connection.ended_at))
            for connection in doubtful
            for start, end in _periods(
                self.outages(connection.accepted_at, connection.ended_at, connection.node), aftermath
            )
        ]
        return outside(outside([*outside(connected), *cut_off]))

    def of(self, session: Session) -> Clock:
        """A receiver's clock. That of a slow client also stops for each message that it is busy with."""
        if id(session) not in self._clocks:
            own = [*self.absences(session), *busy(session)]
            if self._history.limits.has_few_packet_ids:
                own += _withholding(session)
            self._clocks[id(session)] = Clock([*self.cluster.stops, *own])
        return self._clocks[id(session)]

    def of_all(self, sessions: Iterable[Session]) -> Clock:
        """The clock for what any edge, and any of these sessions, can hold up."""
        stops = [stop for session in sessions for stop in self._stops_while_it_exists(session)]
        return Clock([*self.cluster.stops, *self._edges, *stops])

    def _stops_while_it_exists(self, session: Session) -> Iterator[Period]:
        begins_at = session.connections[0].opened_at if session.connections[0].has_clean_start else 0
        for start, end in self.of(session).stops:
            yield Period(max(start, begins_at), min(end, session.discarded_at))

    def ready_at(self, message: Message) -> float:
        """When the cluster has a message, and its delay is over. An edge's outage holds up its spool and its writes."""
        at = message.acknowledged_at
        for outage in self._outages:
            if outage.component in message.sent_through and outage.reaches(message.sent_at, at + RECENT):
                at = max(at, outage.over_at)
        return at + message.delay

    def may_follow(self, older: Message, newer: Message) -> bool:
        """Whether any copy of a message can have reached the cluster after a later message of its topic."""
        is_resent = older.max_copies > 1 and newer.sent_at < self.cluster.after(self.ready_at(older), RECENT)
        return is_resent or not older.precedes(newer)

    def offline_at_connect(self, connection: Connection) -> list[Failure]:
        """The outages of a spooling edge in which it accepted a connection on its own."""
        is_spooling = self._history.nodes[connection.node].spools
        return (
            self.outages(connection.opened_at, connection.accepted_at, connection.node) if is_spooling else []
        )


class Deadlines:
    """When the messages for one session or share group are due."""

    def __init__(
        self, health: Health, clock: Clock, topics: Sequence[Sequence[Message]], since: float = 0
    ) -> None:
        """Its messages are those of `topics` that are published after `since`."""
        self.clock = clock
        self._health = health
        self._topics, self._since = topics, since

    def due_at(self, message: Message) -> float:
        """When a message must have arrived."""
        return self.clock.after(self._health.ready_at(message), DUE)

    def is_late(self, message: Message, at: float) -> bool:
        """Whether a message is overdue at some time."""
        return at > message.sent_at + DUE and at > self.due_at(message)

    def in_transit_until(self, message: Message) -> float:
        """Until when the end of a connection or subscription can still catch a message."""
        return min(self.due_at(message), self.clock.after(message.routed_at, IN_TRANSIT))

    def exposed(self, start: float, end: float) -> int:
        """How many messages were published and not yet due at some time in a period."""
        sent, due = self._times
        return bisect_right(sent, end) - bisect_left(due, start)

    @cached_property
    def _times(self) -> tuple[list[float], list[float]]:
        messages = [message for topic in self._topics for message in topic if message.sent_at >= self._since]
        return sorted(message.sent_at for message in messages), sorted(map(self.due_at, messages))
