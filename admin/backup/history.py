"""Saves a session's subscription changes without offsets, so that its queue is sent as it was routed (ADR 18).

A gateway undoes a change for the messages whose `routes-version` is lower than the change's. A backup numbers the
changes up to 0, and gives a message from before the last n of them the version -n. No new message has such a version.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace

from admin.backup.entries import Headers
from sluicemq.contracts.persisted_record import Message
from sluicemq.contracts.publish_record import ROUTES_VERSION, routes_version, routes_version_header
from sluicemq.contracts.session_event import StoredChange, StoredHistory, Subscription
from sluicemq.contracts.shared_record import is_group
from sluicemq.contracts.subscription_versions import (
    MessageOrigin,
    has_qos_0,
    is_queued_by,
    may_be_taken,
    possible_versions,
)
from sluicemq.formats.topics import candidate_keys, shape_of


def without_offsets(history: StoredHistory | None) -> StoredHistory | None:
    """The history for a new cluster."""
    if history is None:
        return None
    changes = (
        StoredChange(
            (),
            (),
            tuple(replace(subscription, floors=()) for subscription in change.before),
            change.added,
            (number,),
        )
        for number, change in enumerate(history.changes, 1 - len(history.changes))
    )
    return StoredHistory(changes=tuple(changes))


def with_version(headers: Headers, later_changes: int) -> Headers:
    """The headers for a new cluster, of a message that was routed before so many changes."""
    others = [header for header in headers if header[0] != ROUTES_VERSION]
    return [*others, routes_version_header({0: -later_changes})]


@dataclass(frozen=True, slots=True)
class _CountedChange:
    """A change's bounds, and how many changes a gateway has undone once it has undone this one."""

    start: tuple[int, ...]
    end: tuple[int, ...] | None
    routes_version: tuple[int, ...]
    count: int


class Changes:
    """One session's changes by filter."""

    def __init__(self, history: StoredHistory, current: Mapping[str, Subscription]) -> None:
        self._current = current
        self._taken = history.taken
        self._changes: dict[int, _CountedChange] = {}
        self._before: defaultdict[str, dict[int, Subscription | None]] = defaultdict(dict)
        """By filter, its version before the last n changes."""
        for count, change in enumerate(reversed(history.changes), 1):
            self._changes[count] = _CountedChange(change.start, change.end, change.routes_version, count)
            for filter in change.added:
                self._before[filter][count] = None
            for subscription in change.before:
                self._before[subscription.filter][count] = subscription
        filters = (filter for filter in (*current, *self._before) if not is_group(filter))
        self._shapes = {shape for shape in map(shape_of, filters) if shape is not None}

    def count_later(self, message: Message) -> int | None:
        """How many changes a gateway undoes to send a queued message; None if it would not send it."""
        origin = MessageOrigin(
            message.source_partition, message.source_offset, routes_version(message.headers)
        )
        filters = list(candidate_keys(message.topic, self._shapes))
        current = {filter: self._current[filter] for filter in filters if filter in self._current}
        count = None
        oldest_start: tuple[int, ...] = ()
        may_bypass_log = False
        # The session's log sends a message by the oldest version that queued it.
        for last_undone, version in possible_versions(origin, current, self._changes_of(filters)):
            oldest_start = last_undone.start if last_undone else ()
            if is_queued_by(version, origin):
                count = last_undone.count if last_undone else 0
            elif has_qos_0(version):
                may_bypass_log = True
        if may_bypass_log and may_be_taken(origin, oldest_start, self._taken, by_log=False):
            return None
        return count

    def _changes_of(
        self, filters: Iterable[str]
    ) -> Iterator[tuple[_CountedChange, Mapping[str, Subscription | None]]]:
        """The changes of these filters, newest first, each with what the filters had before."""
        before: defaultdict[int, dict[str, Subscription | None]] = defaultdict(dict)
        for filter in filters:
            for count, subscription in self._before.get(filter, {}).items():
                before[count][filter] = subscription
        for count in sorted(before):
            yield self._changes[count], before[count]
