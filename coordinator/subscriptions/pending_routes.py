"""Routes that the router's table may not have yet, so publishes must carry them in a header. No I/O.

A message that is published after a SUBACK must reach that subscription (I2). But the router joins messages with a
snapshot of the subscriptions, which it renews only at a rollover, seconds later. Holding the SUBACK so long is no
option.

For example, a client on gw1 subscribes to `alarms/#`, at offset 41 of the subscription log. The router's table ends at
offset 40. A device on gw2 now publishes `alarms/fire`. Its coordinator has read offset 41 before it writes that
message, finds the route here, and adds it to the record's `routes` header. The router follows the header as well as its
table. Once the router has proved that its table includes offset 41, the route is pruned, and messages need no header
again.

A route to one client ends with its subscription. A route to a node stays until it is pruned, because other clients
there may need it; at worst, the node drops a record.
"""

import math
from collections import Counter, deque
from collections.abc import Collection, Container, Iterable, Iterator, Sequence

from sluicemq.contracts.kafka_topics import application_suffix
from sluicemq.contracts.publish_record import RouteHit, join_route_rows, route_rows, routes_version_header
from sluicemq.contracts.record_sizes import MIN_ROUTES_ROOM
from sluicemq.contracts.route_table import APP, DEVICE, NODE, NODE0, gets_record
from sluicemq.formats.headers import Headers
from sluicemq.formats.mount_points import TENANT_TOPIC_PREFIX
from sluicemq.formats.system_topics import SYSTEM_PREFIX
from sluicemq.formats.topics import Shape, candidate_keys, shape_of
from sluicemq.kafka_io.recipient_lists import NO_LISTS, RecipientLists

_CACHED_TOPICS = 10_000  # headers that are reused until a route is added or removed
SMALL_HEADER_BYTES = 4_096  # only these are cached, topic included, or the cache could take gigabytes
_ROW_BYTES = len(route_rows("", "", [""]))
_SEPARATOR_BYTES = 6  # between the client ids of a list: NUL as JSON spells it
_LISTED_BYTES = 10 + _SEPARATOR_BYTES  # with a short client id
_CROWDED_SHARE = 0.75  # of the fullest filter's bytes; halving similar filters together saves fences

Target = tuple[str, str]
"""(kind, node id or client id), as in sluicemq.contracts.route_table."""
RoutedMessage = tuple[str, int, bool]
"""(topic, QoS, whether it is retained)."""
_Matches = Iterator[tuple[str, str, Collection[str]]]
"""(filter, kind, targets)."""
_SYSTEM_ROOTS = (SYSTEM_PREFIX, TENANT_TOPIC_PREFIX)
"""Presence is published under both."""


class RoutesTooLargeError(Exception):
    """The matching routes do not fit into the message's record. `RoutePruner.make_room` ends that."""


class PendingRoutes:
    """Routes by filter, indexed by shape like the router's own table; matched against every publish."""

    def __init__(self, lists: RecipientLists = NO_LISTS) -> None:
        self._lists = lists
        # filter -> kind -> node or client -> offset of the newest record
        self._targets: dict[str, dict[str, dict[str, int]]] = {}
        self._rows: dict[str, dict[str, bytes]] = {}  # the same, encoded on demand
        self._shapes: Counter[Shape] = Counter()
        self._held: Counter[tuple[str, Target]] = Counter()
        # partition -> (offset, filter, target), ascending
        self._by_age: dict[int, deque[tuple[int, str, Target]]] = {}
        self._headers: dict[tuple[str, bool, bool], tuple[str, bytes] | None] = {}
        self.bypassing = 0
        """How many subscriptions in the cluster bypass their session's log."""
        self._positions: dict[int, int] = {}
        self._version: Headers = []
        self._count = 0
        self._system_filters = 0
        self.system_version: Sequence[tuple[str, bytes]] | None = ()
        """`version(1)` at the last `snapshot`; None if a route could match a presence message. For any thread."""

    def __len__(self) -> int:
        return self._count

    @property
    def adds_headers(self) -> bool:
        """False while neither `header` nor `version` has anything for any message, which is most of the time."""
        return bool(self._targets or self.bypassing)

    def check(self) -> None:
        """Assert that the indexes agree with the routes. The simulation calls it between records."""
        target_sets = [nodes for kinds in self._targets.values() for nodes in kinds.values()]
        assert all(self._targets.values()), "a filter without routes is forgotten"
        assert self._count == sum(map(len, target_sets)), "each route is counted once"
        assert self._rows.keys() <= self._targets.keys(), "no encoded route outlives its filter"
        shapes = Counter(shape for shape in map(shape_of, self._targets) if shape)
        assert self._shapes == shapes, "a filter whose shape is missing would never match"

    def add(self, partition: int, offset: int, filter: str, node: str, kind: str = NODE) -> None:
        """Keep a route read at this position; within a partition offsets do not descend.

        Args:
            partition: Of `tbmq.client.subscriptions`.
            offset: The subscription's offset, which all its routes share.
            filter: Without share prefix.
            node: The target: a node id, or a client id.
            kind: As in sluicemq.contracts.route_table.
        """
        self._invalidate(filter)
        targets = self._targets.get(filter)
        if targets is None:
            targets = self._targets[filter] = {}
            if filter.startswith(_SYSTEM_ROOTS):
                self._system_filters += 1
            if shape := shape_of(filter):
                self._shapes[shape] += 1
        nodes = targets.setdefault(kind, {})
        if node not in nodes:
            self._count += 1
        nodes[node] = offset
        self._by_age.setdefault(partition, deque()).append((offset, filter, (kind, node)))

    def hold(self, partition: int, offset: int, filter: str, target: Target) -> None:
        """`add` a route that the log has lost by mistake. No table will have it, so it is not pruned."""
        self._held[filter, target] += 1
        self.add(partition, offset, filter, target[1], target[0])

    def release(self, partition: int, offset: int, filter: str, target: Target) -> None:
        """End a `hold`, because the log is right again from this offset on."""
        if (holds := self._held.pop((filter, target), 0)) > 1:
            self._held[filter, target] = holds - 1
        self.add(partition, offset, filter, target[1], target[0])

    def drop_held(self) -> None:
        """The last resort, if the held routes alone do not fit into a record."""
        for filter, (kind, node) in self._held:
            if node in self._targets.get(filter, {}).get(kind, ()):
                self._drop(filter, kind, node)
        self._held.clear()

    def end(self, client_id: str, filter: str) -> None:
        """Forget the routes to this client alone: its subscription to this filter has ended, or is replaced."""
        targets = self._targets.get(filter, {})
        if client_id in targets.get(DEVICE, ()):
            self._drop(filter, DEVICE, client_id)
        if APP in targets and (suffix := application_suffix(client_id)) in targets[APP]:
            self._drop(filter, APP, suffix)

    def advance(self, partition: int, position: int) -> None:
        """The subscription log has been applied up to this offset."""
        self._positions[partition] = position
        self._version = []

    def version(self, qos: int) -> Sequence[tuple[str, bytes]]:
        """The `routes-version` header, if a node may need it to tell which path the message took."""
        if not (qos and self.bypassing):
            return ()
        self._version = self._version or [routes_version_header(self._positions)]
        return self._version

    def snapshot(self) -> None:
        """Update `system_version`. Call it between records: a subscription lacks its routes while it is replaced."""
        self.system_version = None if self._system_filters else self.version(1)

    def prunable(self, partition: int, version: int) -> int:
        """`version`, limited to the routes read so far; 0 if it would prune nothing."""
        rows = self._by_age.get(partition)
        return min(version, rows[-1][0] + 1) if rows and rows[0][0] < version else 0

    def next_versions(self) -> tuple[int, ...]:
        """For each partition, the lowest version that would prune anything; 0 if none would."""
        by_partition = map(self._by_age.get, range(max(self._by_age, default=-1) + 1))
        return tuple(rows[0][0] + 1 if rows else 0 for rows in by_partition)

    def header_bytes(self, filter: str) -> int:
        """About what a filter's routes add to a header. It is far cheaper than encoding them."""
        size = 0
        for kind, nodes in self._targets.get(filter, {}).items():
            each = _SEPARATOR_BYTES if self._is_listed(kind, nodes) else len(route_rows(filter, kind, [""]))
            size += len(nodes) * each + len(route_rows("", "", ["".join(nodes)]))
        return size

    def older_half(self, messages: Iterable[RoutedMessage]) -> list[int]:
        """For each partition, the version that prunes half of the routes that crowd these messages, rounded up.

        Only the filters with the most bytes count. Another one may have a route that is newer than the router's table,
        and a fence for that would stop the router without making room.
        """
        matching = {(filter, kind) for message in messages for filter, kind, _ in self._matching(*message)}
        rows = list(self._prunable_rows(matching))
        sizes: Counter[str] = Counter()
        for _, _, filter, node in rows:
            sizes[filter] += _ROW_BYTES + len(filter) + len(node)
        crowded_bytes = _CROWDED_SHARE * max(sizes.values(), default=0)
        offsets: list[list[int]] = [[] for _ in range(max(self._by_age, default=-1) + 1)]
        for partition, offset, filter, _ in rows:
            if sizes[filter] >= crowded_bytes:
                offsets[partition].append(offset)
        return [crowd[(len(crowd) - 1) // 2] + 1 if crowd else 0 for crowd in offsets]

    def prune(self, partition: int, version: int, most: float = math.inf) -> None:
        """Forget what the router's table holds: up to `most` of the partition's routes before this offset."""
        rows = self._by_age.get(partition, ())
        while rows and rows[0][0] < version and most > 0:
            most -= 1
            offset, filter, (kind, node) = rows.popleft()
            if self._is_prunable(offset, filter, kind, node):
                self._drop(filter, kind, node)
        self.snapshot()

    def header(
        self, topic: str, qos: int, room: int = MIN_ROUTES_ROOM, *, is_retained: bool = False
    ) -> tuple[str, bytes] | None:
        """The `routes` header of a message; None if no route matches.

        Raises:
            RoutesTooLargeError: It would exceed `room` bytes, which is at least `SMALL_HEADER_BYTES`.
        """
        if not self._targets:
            return None
        asked = topic, qos > 0, is_retained
        if asked in self._headers:
            return self._headers[asked]
        parts = self._encode(self._matching(topic, qos, is_retained), room)
        if parts is None:
            raise RoutesTooLargeError
        header = join_route_rows(parts) if parts else None
        if len(topic) + (len(header[1]) if header else 0) <= SMALL_HEADER_BYTES:
            if len(self._headers) >= _CACHED_TOPICS:
                self._headers.clear()
            self._headers[asked] = header
        return header

    def match(self, topic: str, qos: int, *, is_retained: bool = False) -> list[RouteHit]:
        """The routes that get a message."""
        return [
            RouteHit(filter, node, kind)
            for filter, kind, nodes in self._matching(topic, qos, is_retained)
            for node in nodes
        ]

    def _matching(self, topic: str, qos: int, is_retained: bool) -> _Matches:
        for filter in candidate_keys(topic, self._shapes):
            kinds = self._targets.get(filter, {})
            for kind, targets in kinds.items():
                nodes = sorted(targets.keys() - kinds.get(NODE, ())) if kind == NODE0 else targets
                if nodes and gets_record(kind, qos, is_retained=is_retained):
                    yield filter, kind, nodes

    def _prunable_rows(self, matching: Container[tuple[str, str]]) -> Iterator[tuple[int, int, str, str]]:
        """(partition, offset, filter, node) for the routes of these (filter, kind)s."""
        for partition, rows in self._by_age.items():
            for offset, filter, (kind, node) in rows:
                if (filter, kind) in matching and self._is_prunable(offset, filter, kind, node):
                    yield partition, offset, filter, node

    def _is_prunable(self, offset: int, filter: str, kind: str, node: str) -> bool:
        # It may have ended, or a newer record of the same route may follow.
        is_newest = self._targets.get(filter, {}).get(kind, {}).get(node) == offset
        return is_newest and (filter, (kind, node)) not in self._held

    def _encode(self, matches: _Matches, room: int) -> list[bytes] | None:
        parts = []
        for filter, kind, nodes in matches:
            is_listed = self._is_listed(kind, nodes)
            if len(nodes) * (_LISTED_BYTES if is_listed else len(filter) + _ROW_BYTES) > room:
                return None  # without encoding, so that the work is bounded for any number of subscribers
            rows = self._rows.setdefault(filter, {})
            if kind not in rows:
                rows[kind] = route_rows(filter, kind, self._lists.targets(nodes) if is_listed else nodes)
            parts.append(rows[kind])
            room -= len(rows[kind]) + 1
        return parts if room > 0 else None

    def _is_listed(self, kind: str, nodes: Collection[str]) -> bool:
        return kind == DEVICE and len(nodes) >= self._lists.sharing.fewest_devices

    def _invalidate(self, filter: str) -> None:
        self._headers.clear()
        self._rows.pop(filter, None)

    def _drop(self, filter: str, kind: str, node: str) -> None:
        self._invalidate(filter)
        targets = self._targets[filter]
        del targets[kind][node]
        self._count -= 1
        if not targets[kind]:
            del targets[kind]
        if targets:
            return
        del self._targets[filter]
        if filter.startswith(_SYSTEM_ROOTS):
            self._system_filters -= 1
        if shape := shape_of(filter):
            self._shapes[shape] -= 1
            if not self._shapes[shape]:
                del self._shapes[shape]
