"""Checks that a healthy cluster keeps no client waiting: for a CONNACK, SUBACK or PUBACK, or to end a takeover."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from tests.chaos.history import ABANDONED, NEVER, Connection, Session
from tests.chaos.verdict.cases import Case, Guarantee
from tests.chaos.verdict.health import DUE, busy
from tests.chaos.verdict.periods import Clock, Period, outside
from tests.chaos.verdict.receivers import Evidence

_RETRY = 1.0
"""Seconds after a failed CONNECT that still count, or a client that is refused at once would never wait."""


class _Request(NamedTuple):
    sent_at: float
    given_up_at: float
    answered_at: float


def check_waits(evidence: Evidence) -> Iterator[Case]:
    """Each may take `DUE` healthy seconds. Any edge can hold it up, because the client may have come from there."""
    clients: dict[str, list[Session]] = defaultdict(list)
    for session in evidence.history.sessions:
        clients[session.client].append(session)
    for client, sessions in clients.items():
        connections = [connection for session in sessions for connection in session.connections]
        connects = [
            _Request(connection.opened_at, connection.ended_at + _RETRY, connection.accepted_at)
            for connection in connections
        ]
        changes = [change for session in sessions for change in _changes(session)]
        reading = [period for session in sessions for period in busy(session)]
        connack, suback = Case(Guarantee.SESSIONS, "CONNACKs"), Case(Guarantee.SUBSCRIPTIONS, "SUBACKs")
        yield from _check_requests(evidence, connack, f"a CONNACK for {client}", connects)
        yield from _check_requests(evidence, suback, f"a SUBACK or UNSUBACK for {client}", changes, reading)
        yield from _check_takeovers(evidence, client, connections)
    for topic, messages in evidence.history.published.items():
        case = Case(Guarantee.ACKNOWLEDGEMENTS, "in time")
        clock = evidence.health.of_all(clients.get(evidence.history.publishers.get(topic, ""), ()))
        for message in messages:
            if message.acknowledged_at < NEVER:  # Otherwise the check of acknowledgements fails.
                subject = f"the acknowledgement of {message.described}"
                yield _in_time(case, subject, message.acknowledged_at, clock.after(message.sent_at, DUE))


def _changes(session: Session) -> Iterator[_Request]:
    for change in session.changes:
        ends = (
            connection.ended_at for connection in session.connections if connection.ended_at >= change.sent_at
        )
        yield _Request(change.sent_at, next(ends, change.sent_at), change.acknowledged_at)


def _check_requests(
    evidence: Evidence, case: Case, subject: str, requests: Sequence[_Request], stops: Sequence[Period] = ()
) -> Iterator[Case]:
    """The attempts before an answer are one wait, so that a client's timeout hides nothing."""
    waiting = (Period(request.sent_at, min(request.given_up_at, request.answered_at)) for request in requests)
    starting = Period(0, evidence.history.began_at)
    clock = Clock([*evidence.health.of_all(()).stops, starting, *stops, *outside(waiting)])
    since = NEVER
    for request in requests:
        if request.answered_at < starting.end:
            since = NEVER
            continue
        since = min(since, request.sent_at)
        if request.answered_at < NEVER or request is requests[-1]:
            yield _in_time(
                case, f"{subject}, asked for at {since:.1f} s,", request.answered_at, clock.after(since, DUE)
            )
            since = NEVER


def _check_takeovers(evidence: Evidence, client: str, connections: Sequence[Connection]) -> Iterator[Case]:
    case, health = Case(Guarantee.SESSIONS, "takeovers"), evidence.health
    clock = health.of_all(())
    for index, old in enumerate(connections):
        if old.end != ABANDONED:
            continue
        taken_at = min((later.accepted_at for later in connections[index + 1 :]), default=NEVER)
        # TCP doubles its pauses, so a node that was cut off can stay silent for as long again.
        outages = health.outages(old.ended_at, clock.after(taken_at, DUE), old.node)
        due_at = clock.after(taken_at, DUE + sum(outage.ended_at - outage.began_at for outage in outages))
        name = f"the connection of {client}@{old.node} at {old.opened_at:.1f} s"
        if old.closed_at == NEVER:
            yield case.violated(f"{name} stayed open", due_at)
        else:
            yield _in_time(case, f"the close of {name}", old.closed_at, due_at)


def _in_time(case: Case, subject: str, at: float, due_at: float) -> Case:
    if at <= due_at:
        return case
    outcome = "never came" if at == NEVER else f"came at {at:.1f} s"
    return case.violated(f"{subject} was due at {due_at:.1f} s, and {outcome}", due_at)
