"""What the router writes for a record, in plain Python. tests/routing compares it with the Spark plan."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property
from typing import NamedTuple

from sluicemq.contracts import json_text
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.probe_record import PROBE_KIND
from sluicemq.contracts.route_table import (
    APP,
    APPSHARE,
    DEVICE,
    KAFKA,
    NODE,
    NODE0,
    SHARE,
    gets_record,
    routes_of,
)
from sluicemq.contracts.routed_record import TOPIC, encode_id
from sluicemq.formats import headers as h
from sluicemq.formats.message_table import PROBE_KEY
from sluicemq.formats.topics import SHARE_PREFIX, matches
from sluicemq.kafka_io.recipient_lists import NO_LISTS
from tests.simulation.hooks import Hooks

_COMPARED_HITS = 8
"""With more in-band routes, the plan also writes those of them that the table has."""


class StaleTableError(Exception):
    """A fence requires a newer table."""


class Route(NamedTuple):
    filter: str
    kind: str
    target: str


class Routed(NamedTuple):
    topic: str
    key: bytes
    value: bytes
    headers: list[tuple[str, bytes | None]]


@dataclass
class Table:
    """One generation's routes."""

    routes: Sequence[Route]
    versions: Sequence[int]
    """By partition of the subscription log, the offset up to which it was read."""
    _by_topic: dict[str, list[Route]] = field(default_factory=dict)

    def matching(self, topic):
        if topic not in self._by_topic:
            levels = dict.fromkeys((topic.partition("/")[0], "+", "#"))
            candidates = (route for level in levels for route in self._by_first_level.get(level, ()))
            self._by_topic[topic] = [route for route in candidates if matches(route.filter, topic)]
        return self._by_topic[topic]

    @cached_property
    def _by_first_level(self):
        found = defaultdict(list)
        for route in self.routes:
            found[route.filter.partition("/")[0]].append(route)
        return found


def routes_in(subscriptions, lists=NO_LISTS):
    """The table's rows for the subscriptions of one partition. Another partition may repeat them."""
    routes = {Route(record.filter, *route): None for record in subscriptions for route in routes_of(record)}
    devices = defaultdict(list)
    for route in routes:
        if route.kind == DEVICE:
            devices[route.filter].append(route.target)
        elif route.kind != NODE0 or route._replace(kind=NODE) not in routes:
            yield route
    for filter, client_ids in devices.items():
        yield from (Route(filter, DEVICE, target) for target in lists.targets(client_ids))


@dataclass(frozen=True)
class Plan:
    table: Table
    topics: KafkaTopics
    generation: int
    fences_from: Mapping[int, int] | None = None
    """By source partition, the first offset at which fences count."""
    hooks: Hooks | None = None

    def route(self, partition, offset, key, value, headers):
        """The records for one of `tbmq.msg.all`. Raises `StaleTableError`."""
        try:
            topic = (key or b"").decode()
        except UnicodeDecodeError:
            return []
        headers, hits = list(headers or ()), []
        if headers and headers[-1][0] == h.ROUTES:
            hits = _in_band(headers.pop()[1])
        if self.hooks is None:
            return self._deliver(partition, offset, topic, value, headers, hits)
        found = []
        for action, source, name, payload, own in self.hooks.apply(partition, topic, value or b"", headers):
            if action is None:
                found += self._deliver(partition, offset, name, payload, own, hits)
            else:
                identity = [(TOPIC, name.encode()), (h.ID, encode_id(source, offset))]
                route = Route(action, KAFKA, self.topics.hooked)
                found.append(self._address(route, partition, payload, [*own, *identity]))
        return found

    def _deliver(self, partition, offset, topic, value, headers, hits):
        if topic == PROBE_KEY:
            self._check_fence(partition, offset, headers)
        qos = int(h.first(headers, h.QOS) in (b"1", b"2"))
        known = hits if len(hits) <= _COMPARED_HITS else ()
        found = [route for route in self._matching(topic) if route not in known]
        is_retained = h.first(headers, h.RETAIN) == b"1"
        routes = (*found, *hits)
        routed = [(route, []) for route in routes if gets_record(route.kind, qos, is_retained=is_retained)]
        routed += [(route, []) for route in hits if self.hooks and route[1:] == (KAFKA, self.topics.hooked)]
        if topic == PROBE_KEY and headers and headers[0][0] == h.NODE:
            routed += self._answers(headers[0][1].decode())
        identity = [(TOPIC, topic.encode()), (h.ID, encode_id(partition, offset))]
        return [
            self._address(route, partition, value or b"", [*headers, *answer, *identity])
            for route, answer in (routed if topic else ())
        ]

    def _matching(self, topic):
        return self.table.matching(topic) if topic and topic != PROBE_KEY else ()

    def _check_fence(self, partition, offset, headers):
        if self.fences_from is None or offset < self.fences_from[partition]:
            return
        if headers and headers[0][0] == h.FENCE:
            required = map(int, headers[0][1].split(b","))
            if any(version < least for version, least in zip(self.table.versions, required, strict=False)):
                raise StaleTableError

    def _answers(self, node):
        for number, version in enumerate(self.table.versions):
            values = {h.GENERATION: self.generation, h.TABLE_PARTITION: number, h.TABLE_VERSION: version}
            yield (
                Route(PROBE_KEY, PROBE_KIND, node),
                [(name, b"%d" % value) for name, value in values.items()],
            )

    def _address(self, route, partition, value, headers):
        topics, filter, key = self.topics, route.filter, b"%d" % partition
        if route.kind == DEVICE:
            topic, key = topics.persisted, route.target.encode()
        elif route.kind == KAFKA:
            topic = route.target
            headers = [(name, text.lstrip(b"\0") if name == TOPIC else text) for name, text in headers]
        elif route.kind == SHARE:
            filter = f"{SHARE_PREFIX}{route.target}/{route.filter}"
            topic, key = topics.shares, filter.encode()
        else:
            prefixes = {APP: topics.application_prefix, APPSHARE: topics.application_share_prefix}
            topic = prefixes.get(route.kind, topics.downlink_prefix) + route.target
        return Routed(topic, key, value, [*headers, (h.FILTER, filter.encode())])


def _in_band(header):
    """A list of recipients stays one route. The router ignores a malformed header."""
    with suppress(ValueError, KeyError, TypeError):
        return [Route(row["filter"], row["kind"], row["node"]) for row in json_text.load(header)]
    return []
