"""What a session's subscriptions were at each time, as far as its client can know.

A change takes effect at some time between its packet and the next acknowledgement for its filter.
"""

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import cache, cached_property
from itertools import product

from sluicemq.formats.topics import matches, parse_exclusive, parse_share
from tests.chaos.history import NEVER, Arrival, Change, History, Message, Session
from tests.chaos.verdict.periods import Period

UNSUBSCRIBED = -1
"""In place of a QoS, and below all of them."""


class Reception:
    """One topic in one session."""

    def __init__(
        self, session: Session, messages: list[Message], changes: list[Change], arrivals: list[Arrival]
    ) -> None:
        self.session = session
        self.messages = messages
        self.changes = changes
        """The changes of the filters that match."""
        self.arrivals = arrivals
        self.live = [arrival for arrival in arrivals if not arrival.retain]
        """The arrivals that are not retained copies."""
        self._times, self._levels = zip(*_possible_levels(changes), strict=True)

    @cached_property
    def kind(self) -> str:
        """The kind of case, for the report."""
        if self.messages[0].delay:
            return "delayed"
        if len({(change.filter, change.qos) for change in self.changes}) > 1:
            return "changing filters"
        return "persistent" if self.session.is_persistent else "clean"

    @cached_property
    def first_at(self) -> dict[int, float]:
        """By number, when a message first arrived live."""
        return {arrival.number: arrival.at for arrival in reversed(self.live)}

    def overtaken_at(self, message: Message, qos: int) -> float:
        """When a message that must follow this one first arrived live, at this QoS or above."""
        later = (arrival for arrival in self.live if arrival.number > message.number and arrival.qos >= qos)
        return next(
            (arrival.at for arrival in later if message.precedes(self.messages[arrival.number])), NEVER
        )

    def levels(self, start: float, end: float) -> set[int]:
        """Every highest QoS that the matching subscriptions may have had in a period, or `UNSUBSCRIBED`."""
        first, last = bisect_right(self._times, start) - 1, bisect_right(self._times, end)
        return set().union(*self._levels[first:last])

    def held(self) -> list[Period]:
        """When each matching subscription certainly existed."""
        return held(self.changes, self.session.ended_at)


def held(changes: Sequence[Change], end: float) -> list[Period]:
    """From each SUBACK to the UNSUBSCRIBE, or else to `end`. A new QoS interrupts nothing [MQTT-3.8.4-4]."""
    since: dict[str, float] = {}
    periods = []
    for change in changes:
        if change.qos is None and change.filter in since:
            periods.append(Period(since.pop(change.filter), change.sent_at))
        elif change.qos is not None and change.acknowledged_at < NEVER:
            since.setdefault(change.filter, change.acknowledged_at)
    return periods + [Period(start, end) for start in since.values()]


def _possible_levels(changes: Sequence[Change]) -> Iterator[tuple[float, set[int]]]:
    possible: dict[str, set[int]] = defaultdict(lambda: {UNSUBSCRIBED})
    yield -NEVER, {UNSUBSCRIBED}
    for change in changes:
        level = UNSUBSCRIBED if change.qos is None else change.qos
        possible[change.filter].add(level)
        yield change.sent_at, set(map(max, product(*possible.values())))
        if change.acknowledged_at < NEVER:
            possible[change.filter] = {level}
            yield change.acknowledged_at, set(map(max, product(*possible.values())))


@cache
def covers(filter: str, topic: str) -> bool:
    """Whether a filter, which may be shared or exclusive, matches a topic."""
    share = parse_share(filter)
    return matches(share.filter if share else parse_exclusive(filter) or filter, topic)


def receptions(history: History, session: Session) -> Iterator[Reception]:
    """The published topics that a session has subscribed to or received."""
    arrivals = defaultdict(list)
    for arrival in session.arrivals:
        if arrival.number >= 0:
            arrivals[arrival.topic].append(arrival)
    for topic, messages in history.published.items():
        changes = [change for change in session.changes if covers(change.filter, topic)]
        if history.publishers.get(topic) == session.client:
            # For a client's own messages, No Local is as good as no subscription [MQTT-3.8.3-3].
            changes = [replace(change, qos=None) if change.options.no_local else change for change in changes]
        if messages and (changes or topic in arrivals):
            yield Reception(session, messages, changes, arrivals[topic])


def share_groups(history: History) -> dict[str, list[Session]]:
    """By shared filter, the sessions of its members. A member's other filters must be shared, and match other topics.

    If a client has a single group and is alone in it, that is left out, so the stricter rules of an ordinary
    subscription apply to it.
    """
    groups, of_several = defaultdict(list), set[str]()
    for session in history.sessions:
        if not session.changes or not parse_share(session.changes[0].filter):
            continue
        filters = dict.fromkeys(change.filter for change in session.changes)
        if len(filters) == 1:
            groups[session.changes[0].filter].append(session)
            continue
        of_several.update(filters)
        for filter in filters:
            groups[filter].append(_part_in(session, filter))
    return {
        name: members
        for name, members in groups.items()
        if name in of_several or len({member.client for member in members}) > 1
    }


def _part_in(session: Session, filter: str) -> Session:
    """A session as if it had only this filter."""
    changes = [change for change in session.changes if change.filter == filter]
    arrivals = [arrival for arrival in session.arrivals if covers(filter, arrival.topic)]
    return replace(session, changes=changes, arrivals=arrivals)


def share_members(history: History) -> set[str]:
    """The client ids in `share_groups`."""
    return {session.client for members in share_groups(history).values() for session in members}
