"""Checks what follows from the beginning and the end of a connection: its session and its will."""

from collections.abc import Iterator, Sequence

from tests.chaos.history import ABANDONED, CLOCK_ERROR, DISCONNECTED, NEVER, Connection, Failure
from tests.chaos.verdict.cases import Case, Guarantee
from tests.chaos.verdict.excuses import Cause, Excuse
from tests.chaos.verdict.health import CLOSING, DUE, RECENT
from tests.chaos.verdict.periods import Clock
from tests.chaos.verdict.receivers import Evidence
from tests.chaos.verdict.repeats import copies_of
from tests.chaos.verdict.subscriptions import covers


def at_node(evidence: Evidence, excuse: Excuse, failure: Failure, client: str) -> Cause:
    """A failure that excuses one case for each connection that a client had meanwhile."""
    connections = (
        connection
        for session in evidence.history.sessions
        if session.client == client
        for connection in session.connections
    )
    bound = sum(
        failure.reaches(connection.opened_at, connection.ended_at + RECENT) for connection in connections
    )
    return Cause.of_failure(excuse, failure, client, bound)


def check_sessions(evidence: Evidence) -> Iterator[Case]:
    """Only a persistent session is resumed, and always, unless its client asks for a new one."""
    history = evidence.history
    connack = Case(Guarantee.SESSIONS, "Session Present")
    for session in history.sessions:
        for connection in session.connections:
            name = f"the connection of {session.client}@{connection.node} at {connection.opened_at:.1f} s"
            # Before the traffic begins, a new session may so far exist only at a spooling edge.
            if history.began_at < connection.accepted_at < NEVER:
                is_right = connection.session_present == (
                    session.is_persistent and not connection.has_clean_start
                )
                yield connack if is_right else connack.violated(f"{name} got the wrong Session Present")


def check_wills(evidence: Evidence) -> Iterator[Case]:
    """A will is published once, its delay after any end but a DISCONNECT. Persistent QoS 2 sessions are witnesses."""
    history = evidence.history
    connections = [
        (session.client, connection) for session in history.sessions for connection in session.connections
    ]
    for witness in history.sessions:
        filters = {change.filter for change in witness.changes if change.qos == 2 and witness.is_persistent}
        topics = {topic for topic in history.wills for filter in filters if covers(filter, topic)}
        if not topics:
            continue
        copies, clock = copies_of([witness]), evidence.health.of_all([witness])
        for client, connection in connections:
            if connection.will and connection.will.topic in topics and connection.ended_at > history.began_at:
                times = [
                    copy.arrival.at
                    for copy in copies.get((connection.will.topic, connection.will.number), ())
                ]
                yield _check_will(evidence, clock, client, connection, times)


def _later_connections(evidence: Evidence, client: str, connection: Connection) -> Iterator[Connection]:
    for session in evidence.history.sessions:
        if session.client == client:
            yield from (later for later in session.connections if later.opened_at > connection.opened_at)


def _has_reconnected(evidence: Evidence, client: str, connection: Connection, by: float) -> bool:
    return any(later.opened_at < by for later in _later_connections(evidence, client, connection))


def _resumptions(evidence: Evidence, client: str, connection: Connection, by: float) -> list[Connection]:
    return [later for later in _later_connections(evidence, client, connection) if later.accepted_at < by]


def _is_unknown_at(evidence: Evidence, connection: Connection, at: float) -> bool:
    """Whether an edge accepted a connection while it was offline, and has not been able to report it since."""
    return any(at <= outage.over_at for outage in evidence.health.offline_at_connect(connection))


def _check_will(
    evidence: Evidence, clock: Clock, client: str, connection: Connection, times: Sequence[float]
) -> Case:
    node, ended_at, health = connection.node, connection.ended_at, evidence.health
    delay = connection.will.delay if connection.will else 0
    # The broker learns of an abandoned connection's end from the client's next CONNECT.
    noticed_at = connection.closed_at if connection.end == ABANDONED else ended_at
    earliest_at, due_at = ended_at, clock.after(noticed_at, delay + DUE)
    may_come = is_due = connection.accepted_at <= ended_at < NEVER and connection.end != DISCONNECTED
    resumptions: list[Connection] = []
    if delay:  # A client that returns within the delay cancels its will [MQTT-3.1.3-9].
        earliest_at += delay - CLOCK_ERROR
        latest_at = clock.after(noticed_at, delay + CLOSING + CLOCK_ERROR)
        resumptions = _resumptions(evidence, client, connection, by=earliest_at)
        is_due &= not _has_reconnected(evidence, client, connection, by=latest_at)
    case = Case(Guarantee.WILLS, "due" if is_due else "not due")
    state = f"{connection.end} at {ended_at:.1f} s" if ended_at < NEVER else "still connected"
    name = f"{connection.will} (at {node}, {state})"
    if len(times) > 1:
        return case.violated(f"{name} was published {len(times)} times")
    if not times:
        if not is_due:
            return case
        causes = [
            at_node(evidence, Excuse.OFFLINE_EDGE, period, client)
            for period in health.offline_at_connect(connection)
        ]
        return case.violated(f"{name} was not published", due_at).unless(*causes)
    at = times[0]
    if at > due_at:
        return case.violated(f"{name} came at {at:.1f} s, after {due_at:.1f} s")
    is_caused = may_come and earliest_at <= at
    if is_caused and not resumptions:
        return case
    causes = [
        at_node(evidence, Excuse.NODE_LOST, failure, client)
        for failure in evidence.history.failed(min(ended_at, at), min(ended_at + RECENT, at), (), node)
        if not failure.follows_outage or _has_reconnected(evidence, client, connection, at)
    ]
    if is_caused and all(_is_unknown_at(evidence, later, earliest_at) for later in resumptions):
        return_at = resumptions[0].opened_at
        causes.insert(0, Cause(Excuse.OFFLINE_EDGE, f"the return after {connection.will}", return_at, 1))
    if connection.accepted_at == NEVER:  # Only the broker knows whether it had accepted the client.
        causes.insert(
            0, Cause(Excuse.NO_CONNACK, f"the CONNECT with {connection.will}", connection.opened_at, 1)
        )
    return case.violated(f"{name} was published without cause at {at:.1f} s").unless(*causes)
