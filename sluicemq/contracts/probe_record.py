"""Probes: in-band requests for the router's table version and progress, independent of clocks.

A coordinator writes a probe to each partition of `tbmq.msg.all`. Its key is one that no MQTT topic can have, and each
reader of the route table emits a row with just that key; so the ordinary join answers it, once per partition of
`tbmq.client.subscriptions`, onto the downlink of the node named in the probe's headers.

A fence has the same key and gets no answer. It names the table versions that the records after it rely on.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.publish_record import QOS_HEADERS, RouteHit, routes_header
from sluicemq.contracts.route_table import APP, APPSHARE, DEVICE, KAFKA, SHARE
from sluicemq.contracts.routed_record import decode_route
from sluicemq.formats import headers as h
from sluicemq.formats.message_table import PROBE_KEY as PROBE_KEY
from sluicemq.formats.topics import SHARE_PREFIX

_ANSWERED = PROBE_KEY.encode()
PROBE_KIND = "probe"
"""The route kind of those rows."""


@dataclass(frozen=True, slots=True)
class ProbeAnswer:
    """The version of one subscription table partition, as seen by one source partition's task."""

    sequence: int
    """The number that the sender gave the probe."""
    source_partition: int
    """Partition of `tbmq.msg.all` that the probe went through."""
    source_offset: int
    """The probe's own offset there."""
    table_partition: int
    """Partition of `tbmq.client.subscriptions`."""
    table_version: int
    """All of that partition before this offset is in the router's table."""
    generation: int
    """The router generation that answered."""


def encode_headers(node: str, sequence: int) -> h.Headers:
    """Headers of a probe; its value is empty."""
    return [(h.NODE, node.encode()), (h.PROBE, str(sequence).encode())]


def encode_fence_headers(versions: Iterable[int]) -> h.Headers:
    """Headers of a fence: the lowest version that may pass, for each partition of `tbmq.client.subscriptions`."""
    return [(h.FENCE, ",".join(map(str, versions)).encode())]


def encode_persisted_headers(partitions: int) -> h.Headers:
    """Headers of a probe that is answered once in each partition of `tbmq.msg.persisted`."""
    keys: dict[int, str] = {}
    number = 0
    while len(keys) < partitions:
        key = f"\0{number}"
        keys.setdefault(partition_of(key.encode(), partitions), key)
        number += 1
    hits = [RouteHit(PROBE_KEY, keys[partition], DEVICE) for partition in range(partitions)]
    return [QOS_HEADERS[1], routes_header(hits)]


def encode_application_headers(suffixes: Iterable[str], share_targets: Iterable[str] = ()) -> h.Headers:
    """Headers of a probe that is answered once in each of these applications' Kafka topics.

    It is also answered in each target's shared-subscription topic, in the partition that its source maps to.
    """
    hits = [RouteHit(PROBE_KEY, suffix, APP) for suffix in suffixes]
    hits += [RouteHit(PROBE_KEY, target, APPSHARE) for target in share_targets]
    return [QOS_HEADERS[1], routes_header(hits)]


def encode_hooked_headers(kafka_topic: str) -> h.Headers:
    """Headers of a probe that is answered in `tbmq.msg.hooked`, in the partition that its source maps to."""
    return [routes_header([RouteHit(PROBE_KEY, kafka_topic, KAFKA)])]


def encode_share_headers(partitions: int) -> h.Headers:
    """Headers of a probe that is answered once in each partition of `tbmq.msg.shared`."""
    groups: dict[int, str] = {}
    number = 0
    while len(groups) < partitions:
        key = f"{SHARE_PREFIX}{number}/{PROBE_KEY}"
        groups.setdefault(partition_of(key.encode(), partitions), str(number))
        number += 1
    return [QOS_HEADERS[1], routes_header([RouteHit(PROBE_KEY, groups[p], SHARE) for p in range(partitions)])]


def is_answer(headers: Sequence[tuple[str, bytes | None]] | None) -> bool:
    """Whether a routed record, in any target topic, is a probe's answer."""
    if not headers or headers[-1][0] != h.FILTER:
        return False
    filter = headers[-1][1]
    return filter is not None and filter.endswith(_ANSWERED)  # client filters cannot contain U+0000


def decode_answer(headers: Sequence[tuple[str, bytes | None]]) -> ProbeAnswer:
    """Read a probe's answer.

    Raises:
        RecordError: A header is missing or malformed.
    """
    route = decode_route(headers)
    highest = 1 << 63
    return ProbeAnswer(
        sequence=h.number(h.PROBE, h.first(headers, h.PROBE), highest),
        source_partition=route.partition,
        source_offset=route.offset,
        table_partition=h.number(h.TABLE_PARTITION, h.first(headers, h.TABLE_PARTITION), highest),
        table_version=h.number(h.TABLE_VERSION, h.first(headers, h.TABLE_VERSION), highest),
        generation=h.number(h.GENERATION, h.first(headers, h.GENERATION), highest),
    )
