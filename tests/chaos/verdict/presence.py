"""Compares the presence messages that a persistent subscriber received with the clients' own connections.

Each CONNECT has its own user name, by which a message names its connection.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import pairwise

from sluicemq.contracts.presence_record import ENDED, OFFLINE, ONLINE, PresenceChange
from sluicemq.formats.system_topics import PRESENCE
from tests.chaos.history import GATEWAY, KAFKA, NEVER, Connection, PresenceArrival, Session
from tests.chaos.verdict.cases import Case, Guarantee
from tests.chaos.verdict.connections import at_node
from tests.chaos.verdict.excuses import Cause, Excuse
from tests.chaos.verdict.health import DUE, RECENT
from tests.chaos.verdict.periods import Clock
from tests.chaos.verdict.receivers import Evidence
from tests.chaos.verdict.repeats import unacknowledged

_PRECEDING = {OFFLINE: ONLINE, ENDED: OFFLINE}


def check_presence(evidence: Evidence) -> Iterator[Case]:
    """Every connection is reported once, in order and in time, and each client's last message is true."""
    history = evidence.history
    witness = next(
        (
            candidate
            for candidate in history.sessions
            if candidate.changes and candidate.changes[0].filter == PRESENCE
        ),
        None,
    )
    if history.presence is None or witness is None:
        return
    clock = evidence.health.of_all([witness])
    sessions: dict[str, list[Session]] = defaultdict(list)
    for session in history.sessions:
        sessions[session.client].append(session)
    firsts: dict[str, dict[tuple[str, str], PresenceArrival]] = defaultdict(dict)
    for arrival in history.presence:
        change = arrival.change
        firsts[change.client_id].setdefault((change.connection, change.state), arrival)
    yield from _check_repeats(evidence, clock, witness, history.presence)
    for client, own in sessions.items():
        arrivals = list(firsts[client].values())
        yield from _check_order(arrivals)
        yield from _check_causes(evidence, clock, arrivals, own)
        connections = [connection for session in own for connection in session.connections]
        yield from _check_connections(evidence, clock, client, arrivals, connections)


def _check_repeats(
    evidence: Evidence, clock: Clock, witness: Session, arrivals: Sequence[PresenceArrival]
) -> Iterator[Case]:
    case = Case(Guarantee.PRESENCE, "repeats")
    latest: dict[tuple[str, str, str], PresenceArrival] = {}
    sequences: dict[tuple[str, int], int] = {}
    for arrival in arrivals:
        change, causes = arrival.change, []
        key, stream = (
            (change.client_id, change.connection, change.state),
            (change.client_id, arrival.connection),
        )
        earlier, latest[key] = latest.get(key), arrival
        is_in_order, sequences[stream] = sequences.get(stream, -1) < change.sequence, change.sequence
        if earlier is None:
            continue
        if is_in_order and earlier.change == change and earlier.connection != arrival.connection:
            connection, times = witness.connections[earlier.connection], (earlier.at, arrival.at)
            causes = unacknowledged(evidence.history, evidence.health, clock, witness, connection, times)
        yield case.violated(f"{arrival} is a repeat").unless(*causes)


def _check_order(arrivals: Sequence[PresenceArrival]) -> Iterator[Case]:
    case = Case(Guarantee.PRESENCE, "order")
    for before, after in pairwise(arrivals):
        yield case if _may_follow(before.change, after.change) else case.violated(f"{after} follows {before}")


def _may_follow(before: PresenceChange, after: PresenceChange) -> bool:
    if after.sequence <= before.sequence:
        return False
    if after.state == ONLINE:
        return before.state != ONLINE
    return (before.connection, before.state) == (after.connection, _PRECEDING.get(after.state))


def _check_causes(
    evidence: Evidence, clock: Clock, arrivals: Sequence[PresenceArrival], sessions: Sequence[Session]
) -> Iterator[Case]:
    case, history = Case(Guarantee.PRESENCE, "causes"), evidence.history
    by_user = {
        connection.user: (session, connection) for session in sessions for connection in session.connections
    }
    for arrival in arrivals:
        change = arrival.change
        if change.user not in by_user or by_user[change.user][1].node != change.node:
            yield case.violated(f"{arrival} names no connection of {change.client_id}")
            continue
        session, connection = by_user[change.user]
        if (
            change.state == ENDED
            and connection.opened_at > history.began_at
            and not _may_end(session, connection)
        ):
            yield case.violated(f"{arrival}, although its session lasts")
        elif change.state == OFFLINE and arrival.at < connection.ended_at:
            causes = _closing(evidence, clock, session, connection, arrival.at)
            yield case.violated(f"{arrival}, although the client stayed connected").unless(*causes)
        elif change.state != ENDED and arrival.at > (due_at := _due_at(clock, connection, change.state)):
            yield case.violated(f"{arrival} was due at {due_at:.1f} s")
        else:
            yield case


def _may_end(session: Session, connection: Connection) -> bool:
    """A client repeats its Clean Start until it gets a CONNACK, which ends what the first attempt has begun."""
    is_repeated = connection.has_clean_start and connection.accepted_at == NEVER
    return is_repeated or session.discarded_at < NEVER


def _due_at(clock: Clock, connection: Connection, state: str) -> float:
    """The broker learns of an abandoned connection's end only from the client's next CONNECT."""
    left_at = max(connection.ended_at, connection.closed_at)
    return clock.after(min(connection.accepted_at, left_at) if state == ONLINE else left_at, DUE)


def _closing(
    evidence: Evidence, clock: Clock, session: Session, connection: Connection, at: float
) -> Iterator[Cause]:
    """Why a connection can be reported `offline` while its client still uses it."""
    # A slow client finds the end behind the message that waits in its socket.
    if connection.ended_at <= at + RECENT + 2 * max(
        (arrival.pause for arrival in session.arrivals), default=0
    ):
        yield Cause.of_end(Excuse.UNNOTICED, session, connection, 1)
    for outage in evidence.health.outages(connection.opened_at, at, connection.node, (GATEWAY, KAFKA)):
        if at <= clock.after(outage.over_at, DUE):
            yield at_node(evidence, Excuse.NODE_LOST, outage, session.client)


def _check_connections(
    evidence: Evidence,
    clock: Clock,
    client: str,
    arrivals: Sequence[PresenceArrival],
    connections: Sequence[Connection],
) -> Iterator[Case]:
    case, position, began_at = Case(Guarantee.PRESENCE, "connections"), 0, evidence.history.began_at
    announced = [arrival.change.user for arrival in arrivals if arrival.change.state == ONLINE]
    for connection in (
        connection for connection in connections if connection.opened_at > began_at
    ):  # Before, nobody had subscribed.
        name = f"the connection {connection.user}@{connection.node} at {connection.opened_at:.1f} s"
        if (
            connection.accepted_at == NEVER
        ):  # Only the broker knows whether it had accepted the client, and when.
            causes = [Cause(Excuse.NO_CONNACK, name, connection.opened_at, 1)]
        else:
            outages = evidence.health.offline_at_connect(connection)
            causes = [at_node(evidence, Excuse.OFFLINE_EDGE, outage, client) for outage in outages]
        if connection.user not in announced:
            yield case.violated(f"{name} was not reported", _due_at(clock, connection, ONLINE)).unless(
                *causes
            )
        elif connection.user not in announced[position:]:
            yield case.violated(f"{name} was reported before an earlier one").unless(*causes)
        else:
            position = position if causes else announced.index(connection.user, position)
            yield case
    case, last = Case(Guarantee.PRESENCE, "last messages"), connections[-1]
    if last.opened_at > began_at:
        actual = last.user if last.accepted_at < last.ended_at == NEVER else None
        latest = arrivals[-1] if arrivals else None
        reported = latest.change.user if latest and latest.change.state == ONLINE else None
        wrong = f"{actual or 'no connection'} is open, but the last message is {latest or 'missing'}"
        due_at = _due_at(clock, last, ONLINE if actual else OFFLINE)
        yield case if reported == actual else case.violated(wrong, due_at)
