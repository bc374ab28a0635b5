"""Records of shared subscriptions: `tbmq.msg.shared`, its state, and the dispatchers' output.

The router writes one routed record per (share group, filter) to `tbmq.msg.shared`. Its key and `filter` are
`$share/<group>/<filter>`, the *group* for short. The partition's dispatcher chooses a member and forwards the record to
the persisted log or to `tbmq.msg.downlink.shared.<node>`.

A dispatched record gets a new `id`. In the persisted log, source partition = `SOURCES` + its partition of
`tbmq.msg.shared`, and source offset = the dispatcher's sequence number. Ids therefore ascend, as deduplication
(contracts.persisted_log.Repeats) requires. In a downlink, they are the partition's *stable source* and the record's
offset in `tbmq.msg.shared`, so that a record has the same id each time it is dispatched.
"""

import secrets
from collections.abc import Sequence
from dataclasses import dataclass, field

from sluicemq.contracts import json_text, publish_record
from sluicemq.contracts.persisted_log import Repeats
from sluicemq.contracts.routed_record import ROUTED_HEADERS, encode_id, is_of_rule
from sluicemq.contracts.share_strategies import Origin
from sluicemq.formats import headers as h
from sluicemq.formats.errors import RecordError
from sluicemq.formats.topics import SHARE_PREFIX

SOURCES = 1_000_000
"""The first source partition of dispatchers; above any real partition number."""
RESTORED = 2 * SOURCES - 1
"""The source partition of messages from a backup, which likewise have no position in `tbmq.msg.all`."""
STABLE_SOURCES = range(1 << 48, 1 << 49)
"""The source partitions whose source offsets are those of `tbmq.msg.shared`."""
RESERVED = 50_000
"""How many deliveries a dispatcher may make after a commit, and so the most that its successor repeats."""
MEMBER = h.MEMBER
"""Header in `tbmq.msg.downlink.shared.<node>`: the recipient's client id."""
MEMBER_QUEUE_PREFIX = "$member/"
"""Of the keys in the persisted log that hold the messages of clean members. No client id begins with it."""
_SEPARATOR = "\0"
_QOS_2 = (h.QOS, b"2")
_MOST_DIGITS = 20
_CONNECTION_HEADERS = (h.CLIENT_ID, h.NODE, h.PROTOCOL)
_QOS: dict[tuple[str, bytes | None], int] = {
    header: qos for qos, header in enumerate(publish_record.QOS_HEADERS)
}

RecordHeaders = Sequence[tuple[str, bytes | None]]


def is_group(name: str) -> bool:
    """Whether a filter (in its canonical form), or the key of a record in the persisted log, is a share group's."""
    return name.startswith(SHARE_PREFIX)


def member_queue(connection_id: str) -> str:
    """The key of a clean member's queue. It is never used again, so no later session waits for its return."""
    return MEMBER_QUEUE_PREFIX + connection_id


def is_qos_2(headers: RecordHeaders) -> bool:
    """Whether a message was published at QoS 2."""
    return _QOS_2 in headers


def is_of_dispatcher(source_partition: int) -> bool:
    """Whether a dispatcher assigned the `id`. In `tbmq.msg.shared` this marks a message returned to its group."""
    return source_partition >= SOURCES and not is_of_rule(source_partition)


def new_stable_source() -> int:
    """A stable source for a partition whose offsets begin anew."""
    return secrets.choice(STABLE_SOURCES)


def decode_qos(headers: RecordHeaders) -> int:
    """The first result of `decode_origin`."""
    if len(headers) > 3 and headers[2][0] == h.PROTOCOL and headers[3] in _QOS:
        return _QOS[headers[3]]
    return publish_record.decode(b"", b"", headers).qos


def decode_origin(headers: RecordHeaders, topic: str) -> tuple[int, Origin]:
    """A routed record's QoS as published, and its origin. The recipient's node checks the other headers.

    Raises:
        RecordError: They are invalid.
    """
    if len(headers) > 3:
        (first, client_id), (second, node), (third, _), qos = headers[:4]
        if (first, second, third) == _CONNECTION_HEADERS and qos in _QOS:
            return _QOS[qos], Origin(h.text(first, client_id), topic, h.text(second, node))
    record = publish_record.decode(b"", b"", headers)
    return record.qos, Origin(record.client_id, topic, record.node)


def encode_headers(
    headers: RecordHeaders, partition: int, sequence: int, member: str | None = None
) -> list[tuple[str, bytes | None]]:
    """The headers of a record dispatched from `tbmq.msg.shared`.

    Args:
        headers: Those of the routed record.
        partition: Its partition of `tbmq.msg.shared`.
        sequence: Higher than that of any earlier record from that partition.
        member: The recipient, for a downlink record.
    """
    group = h.text(h.FILTER, headers[-1][1])
    return encode_dispatched(headers, SOURCES + partition, sequence, group, member)


def encode_dispatched(
    headers: RecordHeaders, source: int, offset: int, group: str, member: str | None = None
) -> list[tuple[str, bytes | None]]:
    """A routed record's headers with a new id, and with the group as the filter."""
    found = list(headers[: -4 if _has_member(headers) else -3])
    if member is not None:
        found.append((MEMBER, member.encode()))
    found += headers[-3], (h.ID, encode_id(source, offset)), (h.FILTER, group.encode())
    return found


def decode_member(headers: RecordHeaders) -> str:
    """The recipient of a record in `tbmq.msg.downlink.shared.<node>`.

    Raises:
        RecordError: The header is missing.
    """
    if not _has_member(headers):
        raise RecordError(
            f"a record for a share group member must have the header {MEMBER} before its last three"
        )
    return h.text(MEMBER, headers[-4][1])


def _has_member(headers: RecordHeaders) -> bool:
    # A publisher could set this header too; it counts only together with a dispatcher's `id`.
    if len(headers) < 4 or headers[-4][0] != MEMBER or headers[-2][0] != ROUTED_HEADERS[1]:
        return False
    source = (headers[-2][1] or b"").partition(b":")[0]
    # `int` raises on strings with thousands of digits.
    return source.isdigit() and len(source) <= _MOST_DIGITS and is_of_dispatcher(int(source))


@dataclass
class DispatchState:
    """A dispatcher's state, stored in the same partition number of `tbmq.msg.shared.state` (compacted)."""

    next_offset: int = 0
    """Everything in `tbmq.msg.shared` before this offset is dispatched."""
    sequence: int = 0
    """The next sequence number. A stored one lies ahead: the dispatcher may use those below it without a commit."""
    repeats: Repeats = field(default_factory=Repeats)
    """The deduplication state for the router's records."""
    source: int = 0
    """The partition's stable source; 0 if it has none yet."""
    writer: str = ""
    """Random; a dispatcher replaces it when it takes over from another."""


def encode_state_key(partition: int, group: str | None = None) -> bytes:
    """The key of a partition's state or, with a group, of its parked-messages marker (whose value is empty JSON)."""
    return (str(partition) if group is None else f"{partition}{_SEPARATOR}{group}").encode()


def decode_state_key(key: bytes | None) -> str | None:
    """The group in a marker's key; None for the key of the partition's state.

    Raises:
        RecordError: It is malformed.
    """
    number, separator, group = h.text("key", key).partition(_SEPARATOR)
    if not number.isdigit() or (separator and not is_group(group)):
        raise RecordError("a dispatcher state key is not of the documented form")
    return group if separator else None


def encode_state(state: DispatchState) -> bytes:
    """The JSON of a partition's state."""
    repeats = json_text.load(state.repeats.to_json())
    fields = {"next": state.next_offset, "sequence": state.sequence, "repeats": repeats}
    optional = {"source": state.source, "writer": state.writer}
    return json_text.encode(fields | {name: value for name, value in optional.items() if value})


def decode_state(value: bytes) -> DispatchState:
    """Read what `encode_state` wrote.

    Raises:
        RecordError: It is malformed.
    """
    try:
        fields = json_text.load(value)
        repeats = Repeats.from_json(json_text.encode(fields["repeats"]).decode())
        source = int(fields.get("source", 0))
        writer = str(fields.get("writer", ""))
        return DispatchState(int(fields["next"]), int(fields["sequence"]), repeats, source, writer)
    except ValueError, KeyError, TypeError, OverflowError, RecursionError:
        raise RecordError("a dispatcher's state is not JSON with next, sequence and repeats") from None
