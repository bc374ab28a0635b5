"""Checks that a persistent session gets a QoS 1 message again, with DUP, if its PUBACK has not reached the node.

That holds whatever the client has done to its subscriptions meanwhile [MQTT-4.4.0-1], [MQTT-3.10.4-3]. At QoS 2 a
client notices by itself that an exchange stays open.
"""

from collections.abc import Iterator

from sluicemq.formats.topics import parse_share
from tests.chaos.history import EDGE, GATEWAY, KAFKA, NEVER, Arrival, Session
from tests.chaos.verdict.cases import Case, Guarantee
from tests.chaos.verdict.health import DUE
from tests.chaos.verdict.queues import appended_from
from tests.chaos.verdict.receivers import Evidence, Subscriber
from tests.chaos.verdict.subscriptions import Reception


def check_resends(evidence: Evidence) -> Iterator[Case]:
    """Check the lasting sessions. A share group may give such a message to another member instead."""
    for subscriber in evidence.subscribers:
        session = subscriber.session
        if not session.is_lasting or any(parse_share(change.filter) for change in session.changes):
            continue
        for reception in subscriber.receptions:
            for arrival in reception.arrivals:
                if arrival.qos == 1 and arrival.is_unacknowledged:
                    yield from _check_resend(evidence, subscriber, reception, arrival)


def _check_resend(
    evidence: Evidence, subscriber: Subscriber, reception: Reception, first: Arrival
) -> Iterator[Case]:
    session, message = subscriber.session, reception.messages[first.number]
    ended_at = session.connections[first.connection].ended_at
    due_at = subscriber.deadlines.clock.after(ended_at, DUE)
    repeats = [
        arrival
        for arrival in reception.arrivals
        if (arrival.number, arrival.retain) == (first.number, first.retain)
        and arrival.connection > first.connection
        and arrival.at <= due_at
    ]
    until = repeats[0].at if repeats else min(due_at, _passed_at(session, first))
    # Nobody knows what a lost node has sent. And the limit that a user has set may drop the message.
    may_be_unknown = evidence.health.outages(first.at, until, "", (GATEWAY, EDGE, KAFKA))
    may_be_dropped = subscriber.queue.dropping(appended_from(message), first.at, until)
    if ended_at == NEVER or may_be_unknown or may_be_dropped:
        return
    case = Case(Guarantee.NO_LOSS, "resends")
    subject = f"{message.described}, which {session.receiver(first)} did not acknowledge,"
    if not repeats:
        yield case.violated(f"{subject} was not sent again", due_at)
    elif not repeats[0].dup:  # [MQTT-3.3.1-1]
        yield case.violated(f"{subject} came again without DUP at {until:.1f} s")
    else:
        yield case


def _passed_at(session: Session, first: Arrival) -> float:
    """When a later connection got its first new message from the queue. Resends precede that [MQTT-4.6.0-1]."""
    later = (arrival for arrival in session.arrivals if arrival.connection > first.connection)
    return next((arrival.at for arrival in later if arrival.qos and not arrival.dup), NEVER)
