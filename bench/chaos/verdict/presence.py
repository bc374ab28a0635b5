"""Compares the presence messages that a persistent subscriber received with the clients' own connections.

Each CONNECT has its own user name, by which a message names its connection.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise

from bench.chaos.history import AFTERMATH, GATEWAY, KAFKA, NEVER, Connection, History, PresenceArrival
from bench.chaos.verdict.cases import Case, Guarantee
from contracts.presence_record import ENDED, OFFLINE, ONLINE, PresenceChange

_PRECEDING = {OFFLINE: ONLINE, ENDED: OFFLINE}
_AT_OFFLINE_EDGE = "connected to an offline edge"


def check_presence(history: History) -> Iterator[Case]:
    """Every connection is reported once and in order, and each client's last message is true."""
    if history.presence is None:
        return
    connections: dict[str, dict[str | None, Connection]] = defaultdict(dict)
    for session in history.sessions:
        connections[session.client] |= {one.user: one for one in session.connections}
    firsts: dict[str, list[PresenceArrival]] = defaultdict(list)
    copies: dict[tuple[str, str], list[PresenceArrival]] = defaultdict(list)
    case = Case(Guarantee.PRESENCE, "repeats")
    for arrival in history.presence:
        change = arrival.change
        earlier = copies[change.connection, change.state]
        if not earlier:
            firsts[change.client_id].append(arrival)
        elif any(one.connection == arrival.connection or one.change != change for one in earlier):
            yield case.violated(f"{arrival} is a repeat")
        else:
            yield case.excused("resent after a reconnect")
        earlier.append(arrival)
    for client, by_user in connections.items():
        yield from _check_order(firsts[client])
        yield from _check_causes(history, firsts[client], by_user)
        yield from _check_connections(history, firsts[client], list(by_user.values()))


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
    history: History, arrivals: Sequence[PresenceArrival], by_user: Mapping[str | None, Connection]
) -> Iterator[Case]:
    case = Case(Guarantee.PRESENCE, "causes")
    for arrival in arrivals:
        change, connection = arrival.change, by_user.get(arrival.change.user)
        if connection is None or connection.node != change.node:
            yield case.violated(f"{arrival} names no connection of {change.client_id}")
        elif change.state == ENDED and connection.opened_at > history.began_at:
            yield case.violated(f"{arrival}, although no persistent session ends in a run")
        # A slow client takes a while to see that the broker has closed its connection.
        elif change.state != OFFLINE or connection.ended_at <= arrival.at + AFTERMATH:
            yield case
        elif history.failed(connection.opened_at, arrival.at, (GATEWAY, KAFKA), connection.node):
            yield case.excused("its node was lost")
        else:
            yield case.violated(f"{arrival}, although the client stayed connected")


def _check_connections(
    history: History, arrivals: Sequence[PresenceArrival], connections: Sequence[Connection]
) -> Iterator[Case]:
    case, position = Case(Guarantee.PRESENCE, "connections"), 0
    announced = [one.change.user for one in arrivals if one.change.state == ONLINE]
    for one in connections:
        if one.opened_at <= history.began_at or one.accepted_at == NEVER:
            continue  # Nobody had subscribed yet, or only the broker knows whether it had accepted the client.
        name = f"the connection {one.user}@{one.node} at {one.opened_at:.1f} s"
        if history.may_be_offline(one.node, one.opened_at, one.accepted_at):
            yield case if one.user in announced else case.excused(_AT_OFFLINE_EDGE)
        elif one.user in announced[position:]:
            position = announced.index(one.user, position)
            yield case
        elif one.user in announced:
            yield case.violated(f"{name} was reported before an earlier one")
        else:
            yield case.violated(f"{name} was not reported", NEVER)
    case, last = Case(Guarantee.PRESENCE, "last messages"), connections[-1]
    if last.opened_at > history.began_at:
        actual = last.user if last.accepted_at < last.ended_at == NEVER else None
        latest = arrivals[-1] if arrivals else None
        reported = latest.change.user if latest and latest.change.state == ONLINE else None
        wrong = f"{actual or 'no connection'} is open, but the last message is {latest or 'missing'}"
        yield case if reported == actual else case.violated(wrong, NEVER)
