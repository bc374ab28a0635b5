"""Records of `tbmq.sys.historical.data`: periodic snapshots of a gateway's counters.

Key = node id, value = JSON with `at_ms` and `counters`, a map from name to integer. Counters reset when the gateway
starts. Names that end in `_now` are gauges.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from sluicemq.contracts import json_text
from sluicemq.formats import headers as h
from sluicemq.formats.errors import RecordError

CONNECTIONS_NOW = "connections_now"
"""Connected clients."""
SUBSCRIPTIONS_NOW = "subscriptions_now"
"""Subscriptions of connected clients."""
ROUTER_P50_NOW, ROUTER_P99_NOW = "router_latency_p50_us_now", "router_latency_p99_us_now"
"""Latency of recent probes in microseconds; absent until the router has answered one."""
ROUTER_BACKLOG_NOW = "router_backlog_now"
"""Records not yet confirmed as routed; absent until the router has answered a probe."""
_HIGHEST = (1 << 63) - 1
_LONGEST_NAME_BYTES = 1_024
"""A node and a counter together must fit an index entry of PostgreSQL."""


@dataclass(frozen=True, slots=True)
class HistoricalRecord:
    """One snapshot of one gateway."""

    node: str
    at_ms: int
    """The gateway's clock, ms since 1970."""
    counters: Mapping[str, int]


def encode(record: HistoricalRecord) -> tuple[bytes, bytes]:
    """Key and value."""
    value = {"at_ms": record.at_ms, "counters": dict(record.counters)}
    return record.node.encode(), json_text.encode(value)


def decode(key: bytes | None, value: bytes | None) -> HistoricalRecord:
    """Read a record.

    Raises:
        RecordError: It is malformed.
    """
    node = h.text("key", key)
    try:
        found = json_text.load(value or b"")
        at_ms = found["at_ms"]
        counters = found["counters"]
        is_valid = (
            type(at_ms) is int
            and 0 <= at_ms <= _HIGHEST
            and all(type(number) is int and abs(number) <= _HIGHEST for number in counters.values())
        )
    except ValueError, KeyError, TypeError, AttributeError, RecursionError:
        is_valid = False
    if not is_valid or not node or not all(map(_is_name, (node, *counters))):
        raise RecordError("a gateway's counters are not a JSON object with at_ms and counters")
    return HistoricalRecord(node, at_ms, dict(counters))


def _is_name(name: str) -> bool:
    return "\0" not in name and len(name.encode()) <= _LONGEST_NAME_BYTES
