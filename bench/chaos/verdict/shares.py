"""Checks that each message reaches one member of a share group, and does not wait for one that is offline.

Messages are required from the SUBACK of a persistent member that never unsubscribes, and so keeps the group alive.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from typing import NamedTuple

from bench.chaos.history import (
    ABANDONED,
    AFTERMATH,
    EDGE,
    GATEWAY,
    KAFKA,
    NEVER,
    STORE,
    Arrival,
    Connection,
    History,
    Message,
    Session,
)
from bench.chaos.verdict.cases import Case, Guarantee
from bench.chaos.verdict.subscriptions import covers, held, share_groups

_RETURNING = 5.0
"""Seconds in which a node returns the messages of a member that has left."""
_CLOSING = 1.0
"""Seconds in which a node notices a closed socket."""


class Copy(NamedTuple):
    """A message's arrival at a member."""

    member: Session
    arrival: Arrival

    @property
    def connection(self) -> Connection:
        """The connection on which it arrived."""
        return self.member.connections[self.arrival.connection]


Copies = Mapping[tuple[str, int], Sequence[Copy]]
"""By topic and number, in the order of arrival."""


def copies_of(members: Sequence[Session]) -> Copies:
    """What some sessions received between them."""
    copies = defaultdict(list)
    arrived = (Copy(member, one) for member in members for one in member.arrivals if one.number >= 0)
    for copy in sorted(arrived, key=lambda copy: copy.arrival.at):
        copies[copy.arrival.topic, copy.arrival.number].append(copy)
    return dict(copies)


def check_shares(history: History) -> Iterator[Case]:
    """Check all groups."""
    for group, members in share_groups(history).items():
        copies, persistent = copies_of(members), [one for one in members if one.is_persistent]
        periods = [period for one in persistent for period in held(one.changes, NEVER)]
        since = min((start for start, end in periods if end == NEVER), default=NEVER)
        for topic, messages in history.published.items():
            for message in messages if covers(group, topic) else ():
                if arrived := copies.get((topic, message.number)):
                    yield Case(Guarantee.NO_LOSS, "shared")
                    yield _check_repeats(history, message, arrived)
                elif since < message.sent_at and message.acknowledged_at < NEVER:
                    yield _check_absent(history, message, group, members, copies)
        for member in persistent:
            others = [one for one in members if one is not member]
            yield from _check_offline(history, member, others, copies)


def _check_repeats(history: History, message: Message, copies: Sequence[Copy]) -> Case:
    case, last_at = Case(Guarantee.NO_DUPLICATES, "shared"), copies[-1].arrival.at
    if len(copies) == 1:
        return case
    if sum(copy.arrival.qos == 2 for copy in copies) < 2:
        # The PUBACK on a connection that has ended may have been lost.
        if all(
            sum(one.connection.ended_at > copy.arrival.at for one in copies[:index]) < message.max_copies
            for index, copy in enumerate(copies)
        ):
            return case.excused("resent after a reconnect")
        if any(history.failed(one.arrival.at, last_at, (), one.connection.node) for one in copies[:-1]):
            return case.excused("PUBACK lost with a member's node")
        if message.qos < 2 and history.failed(message.sent_at, last_at, (GATEWAY, KAFKA)):
            return case.excused("shared QoS 1 after a coordinator's failure")
    receivers = " and ".join(member.receiver(arrival) for member, arrival in copies)
    return case.violated(f"{message.described} is repeated in its group, for {receivers}")


def _check_absent(
    history: History, message: Message, group: str, members: Sequence[Session], copies: Copies
) -> Case:
    case, topic, sent_at = Case(Guarantee.NO_LOSS, "shared"), message.topic, message.sent_at
    later = (copies.get((topic, one.number)) for one in history.published[topic] if message.precedes(one))
    # By then it had reached a member's node, unless a failure held it up.
    until = min((arrived[0].arrival.at for arrived in later if arrived), default=NEVER) + _RETURNING
    delays = history.failed(sent_at, until, (GATEWAY, EDGE, KAFKA, STORE))
    until = max([until, *(failure.ended_at + AFTERMATH for failure in delays)])
    for member in members:
        connection = member.connections[-1]
        if member.ended_at == NEVER or connection.opened_at > until:
            continue
        during = history.failed(connection.opened_at, connection.ended_at + _RETURNING, (), connection.node)
        if any(failure in during for failure in history.failed(sent_at, until, (), connection.node)):
            return case.excused("clean member on a lost node")
        is_qos_2 = message.qos == 2 and any(change.qos == 2 for change in member.changes)
        if is_qos_2 and connection.ended_at < until and sent_at < connection.closed_at + _CLOSING:
            return case.excused("QoS 2 sent to a clean member that left")  # [MQTT-4.8.2-5]
    return case.violated(f"{message.described} is missing for {group}", NEVER)


def _check_offline(
    history: History, member: Session, others: Sequence[Session], copies: Copies
) -> Iterator[Case]:
    """A member has kept a message if it returns to find it unsent, although another got much newer ones meanwhile."""
    case = Case(Guarantee.NO_LOSS, "offline members")
    departures = [one.ended_at for other in others for one in other.connections]
    departures += [one.sent_at for other in others for one in other.changes if one.qos is None]
    firsts = [
        (history.published[topic][number], arrived[0])
        for (topic, number), arrived in copies.items()
        if topic in history.published
    ]
    abandoned = [one for one in member.connections if one.end == ABANDONED]
    for left, back in pairwise(member.connections):
        gone_at = max(one.closed_at for one in (left, *abandoned) if one.opened_at <= left.opened_at)
        # The node tells the session's owner, which returns the messages. Their CONNECTs show how busy they are.
        returned_at = gone_at + _RETURNING + 2 * max(one.accepted_at - one.opened_at for one in (left, back))
        served = [
            message
            for message, first in firsts
            if returned_at < message.sent_at
            and first.arrival.at < back.opened_at
            and first.member.is_persistent
        ]
        if not served:
            continue
        # After that, another member may have passed on what it had not been sent.
        until = min((at for at in departures if at > left.closed_at), default=NEVER)
        kept = [
            message
            for message, first in firsts
            if first.connection is back
            and not first.arrival.dup
            and first.arrival.at < until
            and any(one.topic == message.topic and message.precedes(one) for one in served)
        ]
        if not kept:
            yield case
        elif history.failed(
            left.ended_at, back.opened_at, (GATEWAY, KAFKA, STORE), left.node
        ) or history.may_be_offline(left.node, left.ended_at, back.opened_at):
            yield case.excused("kept by a member during a failure")
        else:
            yield case.violated(
                f"{member.client} kept {len(kept)} unsent messages while it was offline from {left.ended_at:.1f} s"
                f" to {back.opened_at:.1f} s, such as {kept[0].described}"
            )
