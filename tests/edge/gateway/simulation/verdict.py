"""What one session must have received, if nothing has failed (I19)."""

from dataclasses import dataclass, field, replace
from math import inf

from sluicemq.formats.topics import matches
from tests.edge.gateway.simulation.network import LONGEST_DELAY


@dataclass
class Published:
    number: int
    topic: str
    qos: int
    retain: bool
    sent_at: float
    acknowledged_at: float = inf
    routed_at: float = inf

    @property
    def payload(self):
        return b"%d" % self.number


@dataclass
class Change:
    filter: str
    qos: int | None
    retain_handling: int
    asked_at: float
    done_at: float = inf


@dataclass
class Arrival:
    message: Published
    qos: int
    is_copy: bool
    dup: bool
    at: float


@dataclass
class History:
    name: str
    is_persistent: bool
    outages: list[list[float]]
    changes: list[Change] = field(default_factory=list)
    arrivals: list[Arrival] = field(default_factory=list)

    def levels(self, topic, start, end=inf):
        """By matching filter, each QoS that it may have had in a period; None for unsubscribed."""
        levels = {}
        for change in self.changes:
            if matches(change.filter, topic) and change.asked_at <= end:
                earlier = set() if change.done_at <= start else levels.get(change.filter, {None})
                levels[change.filter] = earlier | {change.qos}
        return levels

    def least_qos(self, message, end):
        levels = self.levels(message.topic, message.sent_at, end).values()
        return min(message.qos, max((min(level) for level in levels if None not in level), default=0))

    def least_combined_qos(self, message, end):
        """As `least_qos`, but filters may take turns at keeping the QoS up [MQTT-3.3.4-2]."""
        times = [change.asked_at for change in self.changes if message.sent_at < change.asked_at <= end]
        return min(self.least_qos(replace(message, sent_at=at), at) for at in (message.sent_at, *times))

    def stays_connected(self, start, end=inf):
        return all(back_at < start or left_at > end for left_at, back_at in self.outages)


def violations(history, published, since):
    """Of the messages and changes after `since`. Nothing may be in transit."""
    for change in (successor for successor in history.changes if successor.asked_at >= since):
        if change.done_at == inf and history.stays_connected(change.asked_at):
            yield "unanswered", change
        elif change.qos is not None and not change.retain_handling:
            for topic in sorted(
                {message.topic for message in published if matches(change.filter, message.topic)}
            ):
                yield from _retained(
                    history, change, [message for message in published if message.topic == topic]
                )
    for message in (message for message in published if message.sent_at >= since):
        yield from _live(history, message)
    yield from _order(history)


def _live(history, message):
    arrivals = [arrival for arrival in history.arrivals if arrival.message is message and not arrival.is_copy]
    if not arrivals:
        is_held = any(
            None not in levels for levels in history.levels(message.topic, message.sent_at).values()
        )
        is_queued = history.is_persistent and history.least_qos(message, message.routed_at + LONGEST_DELAY)
        if is_held and (is_queued or history.stays_connected(message.sent_at)):
            yield "lost", message
        return
    first, *repeats = arrivals
    if not all(repeat.dup and repeat.qos == first.qos == 1 for repeat in repeats):
        yield "repeated", arrivals
    levels = set().union(*history.levels(message.topic, message.sent_at, first.at).values()) - {None}
    if not history.least_combined_qos(message, first.at) <= first.qos <= max(levels, default=-1):
        yield "wrong QoS", first


def _retained(history, change, messages):
    topic, retained = messages[0].topic, [message for message in messages if message.retain]
    if None in history.levels(topic, change.done_at)[change.filter] or not retained:
        return
    later = [
        successor
        for successor in history.changes
        if successor.filter == change.filter and successor.asked_at > change.asked_at
    ]
    if any(successor.qos is None for successor in later) or not history.stays_connected(
        change.asked_at, change.done_at
    ):
        return
    is_queued = history.is_persistent and all(event.qos for event in (change, *later, *retained))
    if not (is_queued or history.stays_connected(change.asked_at)):
        return
    arrivals = [arrival for arrival in history.arrivals if arrival.message.topic == topic]
    levels = history.levels(topic, change.asked_at, change.asked_at - 1e-9)
    is_new = levels.get(change.filter, {None}) == {None}
    if is_new and not any(arrival.message is retained[-1] for arrival in arrivals):
        yield "newest retained value missing", (change, retained[-1])
    if (value := [copy for copy in retained if copy.acknowledged_at < change.asked_at][-1:]) == []:
        return
    arrivals = [
        arrival
        for arrival in arrivals
        if arrival.at > change.asked_at and arrival.message.number >= value[0].number
    ]
    first = next((arrival for arrival in arrivals if arrival.message.retain), None)
    if first is None and (is_new or value[0] is retained[-1]):
        yield "retained value missing", (change, value)
    elif is_new and first.message is value[0] and first.is_copy:
        if first.qos > max(event.qos for event in (change, *later)):
            return  # it is the copy for another filter
        for earlier in arrivals[: arrivals.index(first)]:
            is_ordered = bool(earlier.qos) == bool(first.qos) or not (history.is_persistent or later)
            if earlier.message.sent_at > change.done_at and is_ordered:
                yield "live message before the retained value", (change, earlier, first)


def _may_follow_copy(history, arrival):
    """In a persistent session's log, a copy can precede older messages of an existing subscription."""
    topic = arrival.message.topic
    return (history.is_persistent and arrival.qos and not arrival.is_copy) and any(
        levels != {None}
        for successor in history.changes
        if successor.qos is not None and matches(successor.filter, topic)
        if arrival.message.sent_at < successor.done_at and successor.asked_at < arrival.at
        for levels in history.levels(topic, arrival.message.sent_at, successor.asked_at - 1e-9).values()
    )


def _order(history):
    """By topic and QoS [MQTT-4.6.0-6]. A copy may follow newer messages that did not replace it."""
    live, retained = {}, {}
    for arrival in (arrival for arrival in history.arrivals if not arrival.dup):
        key, number = (arrival.message.topic, arrival.qos), arrival.message.number
        is_stale = number < retained.get(key, -1) and not _may_follow_copy(history, arrival)
        if is_stale or (number < live.get(key, -1) and not arrival.is_copy):
            yield "out of order", arrival
        if not arrival.is_copy:
            live[key] = number
        if arrival.message.retain:
            retained[key] = number
