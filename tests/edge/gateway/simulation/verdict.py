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
        for one in self.changes:
            if matches(one.filter, topic) and one.asked_at <= end:
                earlier = set() if one.done_at <= start else levels.get(one.filter, {None})
                levels[one.filter] = earlier | {one.qos}
        return levels

    def least_qos(self, message, end):
        levels = self.levels(message.topic, message.sent_at, end).values()
        return min(message.qos, max((min(one) for one in levels if None not in one), default=0))

    def least_combined_qos(self, message, end):
        """As `least_qos`, but filters may take turns at keeping the QoS up [MQTT-3.3.4-2]."""
        times = [one.asked_at for one in self.changes if message.sent_at < one.asked_at <= end]
        return min(self.least_qos(replace(message, sent_at=at), at) for at in (message.sent_at, *times))

    def stays_connected(self, start, end=inf):
        return all(back_at < start or left_at > end for left_at, back_at in self.outages)


def violations(history, published, since):
    """Of the messages and changes after `since`. Nothing may be in transit."""
    for change in (one for one in history.changes if one.asked_at >= since):
        if change.done_at == inf and history.stays_connected(change.asked_at):
            yield "unanswered", change
        elif change.qos is not None and not change.retain_handling:
            for topic in sorted({one.topic for one in published if matches(change.filter, one.topic)}):
                yield from _retained(history, change, [one for one in published if one.topic == topic])
    for message in (one for one in published if one.sent_at >= since):
        yield from _live(history, message)
    yield from _order(history)


def _live(history, message):
    arrivals = [one for one in history.arrivals if one.message is message and not one.is_copy]
    if not arrivals:
        is_held = any(None not in one for one in history.levels(message.topic, message.sent_at).values())
        is_queued = history.is_persistent and history.least_qos(message, message.routed_at + LONGEST_DELAY)
        if is_held and (is_queued or history.stays_connected(message.sent_at)):
            yield "lost", message
        return
    first, *repeats = arrivals
    if not all(one.dup and one.qos == first.qos == 1 for one in repeats):
        yield "repeated", arrivals
    levels = set().union(*history.levels(message.topic, message.sent_at, first.at).values()) - {None}
    if not history.least_combined_qos(message, first.at) <= first.qos <= max(levels, default=-1):
        yield "wrong QoS", first


def _retained(history, change, messages):
    topic, retained = messages[0].topic, [one for one in messages if one.retain]
    if None in history.levels(topic, change.done_at)[change.filter] or not retained:
        return
    later = [one for one in history.changes if one.filter == change.filter and one.asked_at > change.asked_at]
    if any(one.qos is None for one in later) or not history.stays_connected(change.asked_at, change.done_at):
        return
    is_queued = history.is_persistent and all(one.qos for one in (change, *later, *retained))
    if not (is_queued or history.stays_connected(change.asked_at)):
        return
    arrivals = [one for one in history.arrivals if one.message.topic == topic]
    levels = history.levels(topic, change.asked_at, change.asked_at - 1e-9)
    is_new = levels.get(change.filter, {None}) == {None}
    if is_new and not any(one.message is retained[-1] for one in arrivals):
        yield "newest retained value missing", (change, retained[-1])
    if (value := [one for one in retained if one.acknowledged_at < change.asked_at][-1:]) == []:
        return
    arrivals = [one for one in arrivals if one.at > change.asked_at and one.message.number >= value[0].number]
    first = next((one for one in arrivals if one.message.retain), None)
    if first is None and (is_new or value[0] is retained[-1]):
        yield "retained value missing", (change, value)
    elif is_new and first.message is value[0] and first.is_copy:
        if first.qos > max(one.qos for one in (change, *later)):
            return  # it is the copy for another filter
        for one in arrivals[: arrivals.index(first)]:
            is_ordered = bool(one.qos) == bool(first.qos) or not (history.is_persistent or later)
            if one.message.sent_at > change.done_at and is_ordered:
                yield "live message before the retained value", (change, one, first)


def _may_follow_copy(history, arrival):
    """In a persistent session's log, a copy can precede older messages of an existing subscription."""
    topic = arrival.message.topic
    return (history.is_persistent and arrival.qos and not arrival.is_copy) and any(
        levels != {None}
        for one in history.changes
        if one.qos is not None and matches(one.filter, topic)
        if arrival.message.sent_at < one.done_at and one.asked_at < arrival.at
        for levels in history.levels(topic, arrival.message.sent_at, one.asked_at - 1e-9).values()
    )


def _order(history):
    """By topic and QoS [MQTT-4.6.0-6]. A copy may follow newer messages that did not replace it."""
    live, retained = {}, {}
    for one in (one for one in history.arrivals if not one.dup):
        key, number = (one.message.topic, one.qos), one.message.number
        is_stale = number < retained.get(key, -1) and not _may_follow_copy(history, one)
        if is_stale or (number < live.get(key, -1) and not one.is_copy):
            yield "out of order", one
        if not one.is_copy:
            live[key] = number
        if one.message.retain:
            retained[key] = number
