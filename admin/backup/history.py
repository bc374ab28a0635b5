"""Saves a session's subscription changes without offsets, so that its queue is sent as it was routed (ADR 18).

A gateway undoes a change for the messages whose `routes-version` is lower than the change's. A backup numbers the
changes up to 0, and gives a message from before the last n of them the version -n. No new message has such a version.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import replace

from admin.backup.entries import Headers
from contracts.persisted_record import Message
from contracts.publish_record import ROUTES_VERSION, is_older_version, routes_version, routes_version_header
from contracts.routed_record import includes
from contracts.session_event import StoredChange, StoredHistory, Subscription
from contracts.shared_record import is_group
from sluicemq.formats.topics import candidate_keys, shape_of


def without_offsets(history: StoredHistory | None) -> StoredHistory | None:
    """The history for a new cluster."""
    if history is None:
        return None
    changes = (
        StoredChange((), (), tuple(replace(one, floors=()) for one in change.before), change.added, (number,))
        for number, change in enumerate(history.changes, 1 - len(history.changes))
    )
    return StoredHistory(changes=tuple(changes))


def with_version(headers: Headers, later_changes: int) -> Headers:
    """The headers for a new cluster, of a message that was routed before so many changes."""
    others = [one for one in headers if one[0] != ROUTES_VERSION]
    return [*others, routes_version_header({0: -later_changes})]


class Changes:
    """One session's changes by filter. It judges a message as the gateway's `SubscriptionHistory` does."""

    def __init__(self, history: StoredHistory, current: Mapping[str, Subscription]) -> None:
        self._changes, self._taken, self._current = history.changes, set(history.taken), current
        self._before: defaultdict[str, dict[int, Subscription | None]] = defaultdict(dict)
        """By filter, its version before the last n changes."""
        for count, change in enumerate(reversed(history.changes), 1):
            for filter in change.added:
                self._before[filter][count] = None
            for one in change.before:
                self._before[one.filter][count] = one
        filters = (one for one in (*current, *self._before) if not is_group(one))
        self._shapes = {shape for shape in map(shape_of, filters) if shape is not None}

    def count_later(self, message: Message) -> int | None:
        """How many changes a gateway undoes to send a queued message; None if it would not send it."""
        position, read = (message.source_partition, message.source_offset), routes_version(message.headers)
        if (False, *position) in self._taken:
            return None  # the downlink has delivered it
        version = {one: self._current.get(one) for one in candidate_keys(message.topic, self._shapes)}
        earlier = {one: self._before[one] for one in version if one in self._before}

        def is_queued() -> bool:
            return any(one and one.qos and not includes(one.floors, *position) for one in version.values())

        undone, oldest, may_be_older = 0, None, True
        for count in sorted(set[int]().union(*earlier.values())):
            change = self._changes[-count]
            has_qos_0 = any(one and not one.qos for one in version.values())
            if read is None:  # no persistent session subscribed at QoS 0 then
                has_older_routes = may_be_older and has_qos_0
            else:
                has_older_routes = is_older_version(read, change.routes_version)
            if not (has_older_routes or change.end is None or includes(change.end, *position)):
                break
            if is_queued() and not includes(change.start, *position):
                oldest, may_be_older = undone, may_be_older and has_qos_0
            version.update((one, before[count]) for one, before in earlier.items() if count in before)
            undone = count
        return undone if is_queued() else oldest
