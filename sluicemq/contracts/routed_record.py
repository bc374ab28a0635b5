"""The routed record in `tbmq.msg.downlink.basic.<node>`: a publish record for one node and one filter.

Key = the source partition in `tbmq.msg.all` as text, so that one source partition stays in one destination partition;
value and headers = those of the publish (without `routes`), then `topic`, `id` and `filter`.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from sluicemq.formats import headers as h
from sluicemq.formats.errors import RecordError

TOPIC = "topic"
ROUTED_HEADERS = (TOPIC, h.ID, h.FILTER)
"""What the router appends, in this order."""

COPIES = 2_000_000
"""Added to the source partition of a retained message's copy in a session's log. A copy is older than the records
before it, and would otherwise be dropped as a duplicate.
"""
RULES = 3_000_000
"""The output of rule n has the source partition RULES + n · RULE_STRIDE + the input's partition, and the input's
offset. This keeps it ordered without making it a duplicate of the input.
"""
RULE_STRIDE = 10_000
"""Exceeds any partition count of `tbmq.msg.all`."""
MAX_RULES = 99
"""Rules are numbered from 1."""
_RULES_END = RULES + (MAX_RULES + 1) * RULE_STRIDE


def is_copy(source_partition: int) -> bool:
    """Whether a record in the log of a session is a copy of a retained message: it is sent with RETAIN=1."""
    return COPIES <= source_partition < RULES


def is_of_rule(source_partition: int) -> bool:
    """Whether a routing rule produced the record."""
    return RULES <= source_partition < _RULES_END


def partition_at_source(source_partition: int) -> int:
    """The partition of `tbmq.msg.all` that holds a rule's input message."""
    return source_partition % RULE_STRIDE


def includes(highest: Sequence[int], partition: int, offset: int) -> bool:
    """Whether a message, or the input of a rule's message, is at or before its partition's offset."""
    if is_of_rule(partition):
        partition = partition_at_source(partition)
    return partition < len(highest) and offset <= highest[partition]


@dataclass(slots=True, unsafe_hash=True)  # not frozen, which would triple the cost of creating one
class Route:
    """A routed record's source position and matching filter."""

    partition: int
    """Source partition in `tbmq.msg.all`."""
    offset: int
    """Source offset. The partition and offset identify the message."""
    topic: str
    """The message's topic name."""
    filter: str
    """The filter that matched; the gateway delivers to its local subscribers."""


def encode_id(partition: int, offset: int) -> bytes:
    """The `id` header: `<partition>:<offset>` in `tbmq.msg.all`."""
    return b"%d:%d" % (partition, offset)


def decode_id(header: bytes | None) -> tuple[int, int]:
    """The (partition, offset) of an `id` header.

    Raises:
        RecordError: It is missing or malformed.
    """
    try:
        partition, offset = (header or b"").split(b":")
        return int(partition), int(offset)
    except ValueError:
        raise RecordError(f"header {h.ID} is {header!r}: expected <partition>:<offset>") from None


def decode_route(headers: Sequence[tuple[str, bytes | None]] | None) -> Route:
    """Decode the router's three headers. They are read from the end, so a publisher cannot forge them.

    Raises:
        RecordError: They are missing or malformed.
    """
    match headers:
        case [*_, ("topic", topic), ("id", id), ("filter", filter)]:
            partition, offset = decode_id(id)
            return Route(partition, offset, h.text(TOPIC, topic), h.text(h.FILTER, filter))
    raise RecordError(f"a routed record ends with the headers {', '.join(ROUTED_HEADERS)}")
