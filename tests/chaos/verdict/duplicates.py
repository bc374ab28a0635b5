"""Checks that a session gets a message again only for a reason, and then in the original order."""

from collections import defaultdict
from collections.abc import Iterator
from functools import partial

from tests.chaos.history import Arrival, Message
from tests.chaos.verdict.cases import Case, Guarantee
from tests.chaos.verdict.excuses import Cause, Excuse
from tests.chaos.verdict.receivers import Evidence, Subscriber
from tests.chaos.verdict.repeats import Copy, explain_repeats, unacknowledged
from tests.chaos.verdict.subscriptions import Reception


def check_duplicates(evidence: Evidence) -> Iterator[Case]:
    """Check all sessions outside share groups."""
    for subscriber in evidence.subscribers:
        for reception in () if subscriber.is_member else subscriber.receptions:
            yield from _check_topic(evidence, subscriber, reception)


def _check_topic(evidence: Evidence, subscriber: Subscriber, reception: Reception) -> Iterator[Case]:
    case, session = Case(Guarantee.NO_DUPLICATES, reception.kind), subscriber.session
    # Each of a client's sessions can get a different one of a resent message's copies.
    receiver = f"the session of {session.client} from {session.connections[0].opened_at:.1f} s"
    by_number: dict[int, list[Arrival]] = defaultdict(list)
    for arrival in reception.live:
        by_number[arrival.number].append(arrival)
    misplaced = set(_misplaced(reception)) if len(by_number) < len(reception.live) else set()
    for number, arrivals in by_number.items():
        yield case
        if len(arrivals) == 1:
            continue
        message, copies = reception.messages[number], [Copy(session, arrival) for arrival in arrivals]
        of_receiver = partial(resent_to, evidence, subscriber)
        late = _behind_late_values(evidence, reception, message, receiver)
        for copy, causes in explain_repeats(
            message, copies, receiver, subscriber.deadlines, of_receiver, lambda _, late=late: late
        ):
            repeated = f"{message.described} is repeated for {session.receiver(copy.arrival)}"
            if causes and copy.arrival in misplaced and not late:
                yield case.violated(f"{repeated}, out of order")
            else:
                yield case.violated(repeated).unless(*causes)


def _behind_late_values(
    evidence: Evidence, reception: Reception, value: Message, receiver: str
) -> list[Cause]:
    """A retained value below QoS 2 is repeated behind each older one that reaches the cluster after it."""
    earlier = reception.messages[: value.number] if value.retain and value.qos < 2 else ()
    return [
        Cause(Excuse.LATE_VALUE, f"{value} behind {older}, for {receiver}", older.sent_at, 1)
        for older in earlier
        if older.retain and evidence.health.may_follow(older, value)
    ]


def _misplaced(reception: Reception) -> Iterator[Arrival]:
    """The repeats that follow, on their connection, a message that first came after them [MQTT-4.6.0-1]."""
    ranks: dict[tuple[int, int], int] = {}
    highest: dict[int, int] = {}
    for arrival in reception.live:
        # Nobody can tell which of a resent message's copies is repeated.
        if arrival.qos and reception.messages[arrival.number].max_copies == 1:
            rank = ranks.setdefault((arrival.number, arrival.qos), len(ranks))
            if rank < highest.get(arrival.connection, 0):
                yield arrival
            else:
                highest[arrival.connection] = rank


def resent_to(evidence: Evidence, subscriber: Subscriber, earlier: Copy, copy: Copy) -> list[Cause]:
    """Why a session may be sent an earlier copy again. No failover excuses that on one connection (I4)."""
    if earlier.connection is copy.connection or (earlier.arrival.qos, copy.arrival.qos) != (1, 1):
        return []
    if earlier.arrival.is_forgotten:
        event = f"the PUBACK that {copy.member.receiver(earlier.arrival)} forgot"
        return [Cause(Excuse.FORGOTTEN, event, earlier.arrival.at, 1)]
    clock, times = subscriber.deadlines.clock, (earlier.arrival.at, copy.arrival.at)
    return unacknowledged(evidence.history, evidence.health, clock, copy.member, earlier.connection, times)
