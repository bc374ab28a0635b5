"""Checks that a client gets only what its own rules allow, and that a session stays with its login (I30).

Nothing excuses a violation. What the rightful client loses to another login shows in the other checks.
"""

from collections.abc import Iterator

from sluicemq.formats.topics import matches
from tests.chaos.history import AFTERMATH, NEVER, ROLES, TAKEN_OVER, History, LoginVisit
from tests.chaos.verdict.cases import Case, Guarantee
from tests.chaos.verdict.receivers import Evidence

_AT_ONCE = 1.0
"""Seconds within which a healthy node acts on a CONNECT."""


def check_access(evidence: Evidence) -> Iterator[Case]:
    """One case for each CONNECT and each delivery of the logins that share client ids."""
    delivery = Case(Guarantee.ACCESS, "delivery")
    for visit in evidence.history.logins or ():
        name = f"{visit.client}@{visit.node}, with the login {visit.login} at {visit.opened_at:.1f} s,"
        yield _check_connect(evidence.history, visit, name)
        for topic in visit.received:
            if visit.is_entitled and matches(visit.allowed, topic):
                yield delivery
            else:
                yield delivery.violated(f"{name} received {topic}, which is not its to read")


def _check_connect(history: History, visit: LoginVisit, name: str) -> Case:
    case = Case(Guarantee.ACCESS, "own session" if visit.is_entitled else "another's session")
    if visit.is_entitled:
        return case.violated(f"{name} was refused its own session") if visit.is_refused else case
    if _has_displaced(history, visit):
        return case.violated(f"{name} took the rightful connection over")
    if visit.accepted_at == NEVER or _may_be_provisional(history, visit):
        return case
    return case.violated(f"{name} was given another login's session")


def _may_be_provisional(history: History, visit: LoginVisit) -> bool:
    """Offline, a spooling edge begins a session for a client id that it does not know, and delivers nothing to it."""
    if not history.nodes[visit.node].spools:
        return False
    has_begun_one = any(
        (earlier.client, earlier.node, earlier.login) == (visit.client, visit.node, visit.login)
        for earlier in history.logins or ()
        if earlier.accepted_at < visit.opened_at
    )
    return has_begun_one or not visit.session_present


def _has_displaced(history: History, visit: LoginVisit) -> bool:
    """Whether only this CONNECT explains a takeover. A node's failure or the client's own late CONNECT also can."""
    start, end = visit.opened_at, visit.opened_at + _AT_ONCE
    sessions = (session for session in history.sessions if session.client == visit.client)
    connections = [connection for session in sessions for connection in session.connections]
    if not any(own.end == TAKEN_OVER and start <= own.ended_at <= end for own in connections):
        return False
    unanswered = (own for own in connections if own.accepted_at == NEVER)
    has_own_attempt = any(start - AFTERMATH < own.opened_at < end for own in unanswered)
    return not has_own_attempt and not history.failed(start, end, ROLES)
