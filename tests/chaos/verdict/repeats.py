"""Finds the event behind each further copy of a message. Every event explains one copy of it at most."""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple

from tests.chaos.history import GATEWAY, KAFKA, Arrival, Connection, History, Message, Session
from tests.chaos.verdict.excuses import Cause, Excuse
from tests.chaos.verdict.health import DUE, RECENT, Deadlines, Health
from tests.chaos.verdict.periods import Clock

_UNACKNOWLEDGED_AT_NODE = 2_000
"""The most messages that a forwarder sends for one client before it hears of their acknowledgements."""


class Copy(NamedTuple):
    """A message's arrival in a session."""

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
    arrived = (
        Copy(member, arrival) for member in members for arrival in member.arrivals if arrival.number >= 0
    )
    for copy in sorted(arrived, key=lambda copy: copy.arrival.at):
        copies[copy.arrival.topic, copy.arrival.number].append(copy)
    return dict(copies)


def unacknowledged(
    history: History,
    health: Health,
    clock: Clock,
    session: Session,
    connection: Connection,
    times: tuple[float, float],
) -> list[Cause]:
    """Why a QoS 1 message that a connection received and acknowledged at `times[0]` can come again at `times[1]`.

    The broker may resend only after the connection's end [MQTT-4.4.0-1], and only if the PUBACK did not get through.
    """
    (received_at, again_at), ended_at = times, connection.ended_at
    causes = []
    if ended_at <= min(again_at, received_at + RECENT) and again_at <= clock.after(ended_at, DUE):
        causes.append(Cause.of_end(Excuse.RECONNECT, session, connection, history.window(session)))
    for failure in health.outages(received_at, received_at + RECENT, connection.node, (GATEWAY, KAFKA)):
        # The cluster can give up on a node whose client notices nothing.
        has_ended = ended_at <= min(again_at, failure.over_at) or failure.component == connection.node
        if has_ended and failure.began_at <= again_at <= clock.after(failure.over_at, DUE):
            bound = max(history.limits.in_flight, min(history.limits.queued, _UNACKNOWLEDGED_AT_NODE))
            causes.append(Cause.of_failure(Excuse.ACKNOWLEDGEMENT_LOST, failure, session.client, bound))
    return causes


def resends(message: Message, receiver: str, excuse: Excuse = Excuse.RESENT) -> list[Cause]:
    """One cause for each time that the publisher sent a QoS 1 message again."""
    return [
        Cause(excuse, f"resend {number} of {message}, for {receiver}", message.acknowledged_at, 1)
        for number in range(1, message.max_copies)
    ]


def explain_repeats(
    message: Message,
    copies: Sequence[Copy],
    receiver: str,
    deadlines: Deadlines,
    of_receiver: Callable[[Copy, Copy], list[Cause]],
    of_cluster: Callable[[Copy], list[Cause]],
) -> Iterator[tuple[Copy, list[Cause]]]:
    """Each copy but the first, with its possible causes.

    Args:
        message: The message.
        copies: Its arrivals.
        receiver: The session's or group's name.
        deadlines: The receiver's.
        of_receiver: Why the broker may send an earlier copy again, as a later one.
        of_cluster: The failures that may have made another copy.
    """
    unused_resends, not_resent, used = resends(message, receiver), [copies[0]], set[Cause]()
    for index, copy in enumerate(copies[1:], 1):
        causes: list[Cause] = []
        if copy.arrival.qos == 2 and any(earlier.arrival.qos == 2 for earlier in copies[:index]):
            pass
        elif unused_resends and not deadlines.is_late(message, copy.arrival.at):
            causes = [unused_resends.pop()]
        else:
            failures = [cause for cause in of_cluster(copy) if cause not in used][:1]
            if earlier := next(
                (first_copy for first_copy in not_resent if of_receiver(first_copy, copy)), None
            ):
                not_resent = [first_copy for first_copy in not_resent if first_copy is not earlier]
                causes = of_receiver(earlier, copy)
            else:
                used.update(failures)
            causes += failures
        not_resent.append(copy)
        yield copy, causes
