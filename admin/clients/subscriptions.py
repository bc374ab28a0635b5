"""An in-memory view of the subscriptions in `tbmq.client.subscriptions`."""

from bisect import bisect_left
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass, replace
from functools import lru_cache
from itertools import groupby

from admin.clients.names import SortedNames
from admin.clients.search import is_pattern, matcher
from sluicemq.contracts import subscription_record
from sluicemq.contracts.subscription_record import APPLICATION_KIND, SEPARATOR, SubscriptionRecord
from sluicemq.formats.errors import RecordError
from sluicemq.formats.mount_points import MountPoint
from sluicemq.formats.topics import SHARE_PREFIX, matches

_FEW = 8  # subscriptions of a client that are listed in a tuple, which is a quarter of a set's size

SORTS: dict[str, Callable[[str, SubscriptionRecord], object] | None] = {
    "filter": None,
    "client_id": lambda name, _: name.partition(SEPARATOR)[2],
    "qos": lambda _, options: options.qos,
    "node": lambda _, options: options.node,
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
    tenant: MountPoint | None = None
    """That of the subscribers."""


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
        self._options: dict[str, SubscriptionRecord] = {}
        """By name: the subscribed filter, U+0000 and the client id, so that names sort by filter. The records lack
        what their name says, so millions of subscriptions share a few."""
        self._names = SortedNames()
        self._by_client: dict[str, tuple[str, ...] | set[str]] = {}
        """Each client's names."""

    def __len__(self) -> int:
        return len(self._options)

    def take(self, key: bytes | None, value: bytes | None) -> None:
        """Apply the log's next record.

        Raises:
            RecordError: The record is malformed; any earlier subscription with its key is removed.
        """
        client_id, filter = subscription_record.decode_key(key)
        name = filter + SEPARATOR + client_id
        if value is None:
            self._remove(client_id, name)
            return
        try:
            options = _options_of(subscription_record.without_filter(value, filter))
        except RecordError:
            self._remove(client_id, name)
            raise
        if name not in self._options:
            self._add(client_id, name)
        self._options[name] = options

    def count(self, client_id: str) -> int:
        """The number of a client's subscriptions."""
        return len(self._of(client_id))

    def of_client(self, client_id: str) -> list[SubscriptionRecord]:
        """A client's subscriptions, sorted by filter."""
        return [self._record(name) for name in sorted(self._of(client_id))]

    def get(self, client_id: str, filter: str) -> SubscriptionRecord | None:
        """A client's subscription to a filter."""
        name = filter + SEPARATOR + client_id
        return self._record(name) if name in self._options else None

    def find(self, query: SubscriptionQuery, offset: int, limit: int) -> tuple[int, list[SubscriptionRecord]]:
        """The number of matches, and one page of them."""
        names = self._matching(query)
        options = self._options
        by = SORTS[query.sort]
        if by is not None:
            names = sorted(names, key=lambda name: by(name, options[name]), reverse=query.descending)  # type: ignore[arg-type,return-value] # each sorts by one type
        elif query.descending:
            names = names[::-1]
        return len(names), [self._record(name) for name in names[offset : offset + limit]]

    def share_groups(self, search: str = "") -> list[ShareGroup]:
        """The groups that have members, sorted; `search` is a `search.matcher` pattern for the whole filter."""
        names = self._names.ordered(self._options)
        is_match = matcher(search)
        groups = []
        shared = map(self._record, names[_starting(names, SHARE_PREFIX)])
        for (group, filter), records in groupby(shared, lambda record: (record.share_group, record.filter)):
            members = list(records)
            if group is not None and (not search or is_match(members[0].subscribed_filter)):
                online = sum(member.online for member in members)
                applications = sum(member.kind == APPLICATION_KIND for member in members)
                groups.append(ShareGroup(group, filter, len(members), online, applications))
        return groups

    def _matching(self, query: SubscriptionQuery) -> list[str]:
        """The matching names, sorted."""
        options = self._options
        names = self._names.ordered(options) if query.client_id is None else sorted(self._of(query.client_id))
        if query.filter is not None:
            names = names[_starting(names, query.filter + SEPARATOR)]
        if query.topic is not None:
            names = self._receiving(names, query.topic)
        if query.search:
            is_match = matcher(query.search)
            if is_pattern(query.search):
                names = [name for name in names if any(map(is_match, name.split(SEPARATOR)))]
            else:  # a substring search needs no split
                names = [name for name in names if is_match(name)]
        if query.tenant is not None:
            names = [name for name in names if query.tenant.has_client(name.partition(SEPARATOR)[2])]
        if query.node is not None:
            names = [name for name in names if options[name].node == query.node]
        if query.share_group is not None:
            names = [name for name in names if options[name].share_group == query.share_group]
        return names

    def _receiving(self, names: list[str], topic: str) -> list[str]:
        shared = names[_starting(names, SHARE_PREFIX)]
        found = [name for name in shared if matches(self._filter(name), topic)]
        for filter in set(_possible_filters(names, topic)):
            if not filter.startswith(SHARE_PREFIX) and matches(filter, topic):
                found += names[_starting(names, filter + SEPARATOR)]
        return sorted(found)

    def _filter(self, name: str) -> str:
        return self._options[name].filter or name.partition(SEPARATOR)[0]

    def _record(self, name: str) -> SubscriptionRecord:
        return replace(self._options[name], client_id=name.partition(SEPARATOR)[2], filter=self._filter(name))

    def _of(self, client_id: str) -> Collection[str]:
        return self._by_client.get(client_id, ())

    def _add(self, client_id: str, name: str) -> None:
        self._names.add(name)
        held = self._by_client.get(client_id, ())
        if isinstance(held, set):
            held.add(name)
        else:
            self._by_client[client_id] = (*held, name) if len(held) < _FEW else {*held, name}

    def _remove(self, client_id: str, name: str) -> None:
        if self._options.pop(name, None) is None:
            return
        self._names.remove(name)
        held = self._by_client[client_id]
        if isinstance(held, set):
            held.remove(name)
        else:
            held = self._by_client[client_id] = tuple(other for other in held if other != name)
        if not held:
            del self._by_client[client_id]


@lru_cache(1_024)
def _options_of(value: bytes) -> SubscriptionRecord:
    return subscription_record.decode(subscription_record.encode_key("", "#"), value)


def _starting(names: list[str], start: str) -> slice:
    """The range of the sorted names that have this start."""
    return slice(bisect_left(names, start), bisect_left(names, start[:-1] + chr(ord(start[-1]) + 1)))


def _possible_filters(names: list[str], topic: str) -> Iterator[str]:
    """The filters that could match a topic, as far as any of the sorted names begins like them."""
    starts = [""]
    for level in topic.split("/"):
        yield from (f"{start}#" for start in starts)
        filters = {start + choice for start in starts for choice in (level, "+")}
        starts = [
            f"{prefix}/" for prefix in filters if (found := _starting(names, f"{prefix}/")).start < found.stop
        ]
    yield from filters
    yield from (f"{start}#" for start in starts)
