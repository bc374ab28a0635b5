"""An in-memory view of the subscriptions in `tbmq.client.subscriptions`."""

from __future__ import annotations

import sys
from bisect import bisect_left
from collections.abc import Callable, Collection
from dataclasses import dataclass
from itertools import groupby, islice, takewhile

from admin.clients.names import SortedNames
from admin.clients.search import is_pattern, matcher
from contracts import subscription_record
from contracts.subscription_record import APPLICATION_KIND, SEPARATOR, SubscriptionRecord
from sluicemq.formats.errors import RecordError
from sluicemq.formats.topics import SHARE_PREFIX, matches

SORTS: dict[str, Callable[[SubscriptionRecord], object] | None] = {
    "filter": None,
    "client_id": lambda record: record.client_id,
    "qos": lambda record: record.qos,
    "node": lambda record: record.node,
}
"""Sort keys; None keeps the order by filter."""


@dataclass(frozen=True, slots=True)
class SubscriptionQuery:
    """The filters and sort order of a list of subscriptions."""

    search: str = ""
    """A `search.matcher` pattern for filters and client ids."""
    filter: str | None = None
    """An exact filter, including any share prefix."""
    topic: str | None = None
    """A topic that the filters must match."""
    share_group: str | None = None
    node: str | None = None
    sort: str = "filter"
    descending: bool = False
    client_id: str | None = None


@dataclass(frozen=True, slots=True)
class ShareGroup:
    """The subscribers of one `$share/<group>/<filter>`."""

    group: str
    filter: str
    """Without the share prefix."""
    members: int
    online_members: int
    applications: int
    """The members that are persistent APPLICATIONs, and so need a Kafka topic for the filter."""


class SubscriptionsView:
    """All subscriptions, indexed by filter and by client. Not thread-safe."""

    def __init__(self) -> None:
        self._records: dict[str, SubscriptionRecord] = {}
        """Keyed by subscribed filter, U+0000 and client id, so that the keys sort by filter."""
        self._names = SortedNames()
        self._filters: dict[str, str | set[str]] = {}
        """Each client's filters. A single filter, the common case, is stored without a set."""

    def __len__(self) -> int:
        return len(self._records)

    def take(self, key: bytes | None, value: bytes | None) -> None:
        """Apply the log's next record.

        Raises:
            RecordError: The record is malformed; any earlier subscription with its key is removed.
        """
        client_id, filter = subscription_record.decode_key(key)
        if value is None:
            self._remove(client_id, filter)
            return
        try:
            record = subscription_record.decode(key, value)
        except RecordError:
            self._remove(client_id, filter)
            raise
        name = filter + SEPARATOR + client_id
        if name not in self._records:
            self._names.add(name)
            self._add(client_id, sys.intern(filter))
        self._records[name] = _compact(record)

    def count(self, client_id: str) -> int:
        """The number of a client's subscriptions."""
        return len(self._of(client_id))

    def of_client(self, client_id: str) -> list[SubscriptionRecord]:
        """A client's subscriptions, sorted by filter."""
        return [self._records[filter + SEPARATOR + client_id] for filter in sorted(self._of(client_id))]

    def get(self, client_id: str, filter: str) -> SubscriptionRecord | None:
        """A client's subscription to a filter."""
        return self._records.get(filter + SEPARATOR + client_id)

    def find(self, query: SubscriptionQuery, offset: int, limit: int) -> tuple[int, list[SubscriptionRecord]]:
        """The number of matches, and one page of them."""
        names, records = self._matching(query), self._records
        by = SORTS[query.sort]
        if by is not None:
            names = sorted(names, key=lambda name: by(records[name]), reverse=query.descending)  # type: ignore[arg-type,return-value] # each sorts by one type
        elif query.descending:
            names = names[::-1]
        return len(names), [records[name] for name in names[offset : offset + limit]]

    def share_groups(self, search: str = "") -> list[ShareGroup]:
        """The groups that have members, sorted; `search` is a `search.matcher` pattern for the whole filter."""
        names, is_match, groups = self._names.ordered(self._records), matcher(search), []
        from_first = islice(names, bisect_left(names, SHARE_PREFIX), None)
        shared = (
            self._records[name] for name in takewhile(lambda name: name.startswith(SHARE_PREFIX), from_first)
        )
        for (group, filter), records in groupby(shared, lambda one: (one.share_group, one.filter)):
            members = list(records)
            if group is not None and (not search or is_match(members[0].subscribed_filter)):
                online = sum(one.online for one in members)
                applications = sum(one.kind == APPLICATION_KIND for one in members)
                groups.append(ShareGroup(group, filter, len(members), online, applications))
        return groups

    def _matching(self, query: SubscriptionQuery) -> list[str]:
        """The matching keys of `_records`, sorted."""
        records = self._records
        names = self._names.ordered(records)
        if query.client_id is not None:
            names = sorted(one + SEPARATOR + query.client_id for one in self._of(query.client_id))
        if query.filter is not None:
            start = query.filter + SEPARATOR
            names = [name for name in names if name.startswith(start)]
        if query.search:
            is_match = matcher(query.search)
            if is_pattern(query.search):
                names = [name for name in names if any(map(is_match, name.split(SEPARATOR)))]
            else:  # a substring search needs no split
                names = [name for name in names if is_match(name)]
        if query.node is not None:
            names = [name for name in names if records[name].node == query.node]
        if query.share_group is not None:
            names = [name for name in names if records[name].share_group == query.share_group]
        if query.topic is not None:
            # A cheap check of the first level rules out most filters.
            starts = ("+", "#", query.topic.partition("/")[0], SHARE_PREFIX)
            near = [name for name in names if name.startswith(starts)]
            filters = {records[name].filter for name in near}
            matching = {filter for filter in filters if matches(filter, query.topic)}
            names = [name for name in near if records[name].filter in matching]
        return names

    def _of(self, client_id: str) -> Collection[str]:
        held = self._filters.get(client_id, ())
        return (held,) if isinstance(held, str) else held

    def _add(self, client_id: str, filter: str) -> None:
        held = self._filters.get(client_id)
        if held is None:
            self._filters[client_id] = filter
        elif isinstance(held, str):
            self._filters[client_id] = {held, filter}
        else:
            held.add(filter)

    def _remove(self, client_id: str, filter: str) -> None:
        name = filter + SEPARATOR + client_id
        if self._records.pop(name, None) is None:
            return
        self._names.remove(name)
        held = self._filters[client_id]
        if isinstance(held, set):
            held.discard(filter)
        if not held or held == filter:
            del self._filters[client_id]


def _compact(record: SubscriptionRecord) -> SubscriptionRecord:
    """Save memory by interning filters and other common strings.

    Avoids `dataclasses.replace`, which would double the time per record.
    """
    return SubscriptionRecord(
        record.client_id, sys.intern(record.filter), sys.intern(record.node), record.qos, record.share_group,
        record.no_local, record.retain_as_published, record.retain_handling, record.subscription_id,
        sys.intern(record.kind), record.target, record.online,
    )  # fmt: skip
