"""Checks what follows from the beginning and the end of a connection: its session and its will."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from bench.chaos.history import ABANDONED, DISCONNECTED, NEVER, Connection, History
from bench.chaos.verdict.cases import Case, Guarantee
from bench.chaos.verdict.shares import copies_of
from bench.chaos.verdict.subscriptions import covers


def check_sessions(history: History) -> Iterator[Case]:
    """Only a persistent session is resumed, and always. The broker closes a connection that was taken over."""
    connack, takeover = Case(Guarantee.SESSIONS, "Session Present"), Case(Guarantee.SESSIONS, "takeovers")
    for session in history.sessions:
        for one in session.connections:
            name = f"the connection of {session.client}@{one.node} at {one.opened_at:.1f} s"
            # Before the traffic begins, a new session may so far exist only at a spooling edge.
            if history.began_at < one.accepted_at < NEVER:
                is_right = one.session_present == session.is_persistent
                yield connack if is_right else connack.violated(f"{name} got the wrong Session Present")
            if one.end == ABANDONED:
                yield takeover if one.closed_at < NEVER else takeover.violated(f"{name} stayed open", NEVER)


def check_wills(history: History) -> Iterator[Case]:
    """A will is published once, after any end but a DISCONNECT. Persistent QoS 2 subscribers are the witnesses."""
    connections = [one for session in history.sessions for one in session.connections]
    for witness in history.sessions:
        filters = {change.filter for change in witness.changes if change.qos == 2 and witness.is_persistent}
        topics = {topic for topic in history.wills for filter in filters if covers(filter, topic)}
        if not topics:
            continue
        copies = copies_of([witness])
        for one in connections:
            if one.will and one.will.topic in topics and one.ended_at > history.began_at:
                times = [copy.arrival.at for copy in copies.get((one.will.topic, one.will.number), ())]
                yield from _check_will(history, one, times)


def _check_will(history: History, connection: Connection, times: Sequence[float]) -> Iterator[Case]:
    node, ended_at = connection.node, connection.ended_at
    is_due = ended_at < NEVER and connection.end != DISCONNECTED
    case = Case(Guarantee.WILLS, "due" if is_due else "not due")
    state = f"{connection.end} at {ended_at:.1f} s" if ended_at < NEVER else "still connected"
    name = f"{connection.will} (at {node}, {state})"
    if len(times) > 1:
        yield case.violated(f"{name} was published {len(times)} times")
    elif connection.accepted_at == NEVER:
        return  # Only the broker knows whether it had accepted the client.
    elif times and (not is_due or times[0] < ended_at):
        if history.failed(min(ended_at, times[0]), times[0], (), node):
            yield case.excused("its node was lost")
        else:
            yield case.violated(f"{name} was published without cause at {times[0]:.1f} s")
    elif times or not is_due:
        yield case
    elif history.may_be_offline(node, connection.opened_at, connection.accepted_at):
        yield case.excused("connected to an offline edge")
    else:
        yield case.violated(f"{name} was not published", NEVER)
