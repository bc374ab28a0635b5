"""Retained messages: records of `tbmq.msg.retained`, and their copies in the logs of persistent sessions.

Key = topic name (UTF-8), value = the unmodified payload; null deletes. The headers are those of the publish, then
`subscriptions-read` and `id`, its position in `tbmq.msg.all`. The record with the highest position wins, because two
gateways may append here in a different order than they published.
"""

import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from sluicemq.contracts import publish_record
from sluicemq.contracts.publish_record import PublishRecord
from sluicemq.contracts.routed_record import COPIES as COPIES
from sluicemq.contracts.routed_record import ROUTED_HEADERS, RULES, decode_id, encode_id
from sluicemq.contracts.routed_record import is_copy as is_copy
from sluicemq.formats import headers as h
from sluicemq.formats.errors import RecordError, TopicError
from sluicemq.formats.topics import validate_topic

SUBSCRIPTIONS_READ = publish_record.SUBSCRIPTIONS_READ
"""Header: the publishing node's offsets in the subscription log at the time of the publish. A subscription at or after
them may miss the live message.
"""
SUBSCRIBED = "subscribed"
"""Header of a copy: `new` for a new subscription, `again` for a repeated one."""
MOVED_TO = "moved-to"
"""Header of a copy, before `subscribed`: the topic's present partition, if its message is from another."""

HOOKS = "hooks"
"""Header of a value that has passed transformations, before `subscriptions-read`: their digest."""
ORIGINAL_PREFIX = "original:"
"""Begins the names of the headers before that one, which hold what the transformations have changed."""
ORIGINAL_TOPIC, ORIGINAL_PAYLOAD = f"{ORIGINAL_PREFIX}topic", f"{ORIGINAL_PREFIX}payload"
ORIGINAL_PROPERTIES = f"{ORIGINAL_PREFIX}properties"
"""Empty. The user properties have changed, and the published ones follow as `original:user-property:<name>`."""

_NEW, _AGAIN = b"new", b"again"

RecordHeaders = Sequence[tuple[str, bytes | None]]


class HookStamp(NamedTuple):
    """Says which transformations a value has passed. No subscriber gets it."""

    digest: str
    """Empty if there were none by the time that the router had the message."""
    original: tuple[tuple[str, bytes], ...] = ()
    """The `original:` headers, so that edited transformations can start from the message as it was published."""

    @property
    def headers(self) -> h.Headers:
        """As they are stored."""
        return [*self.original, (HOOKS, self.digest.encode())]

    @property
    def size(self) -> int:
        """The bytes of the original."""
        return sum(len(name) + len(value) for name, value in self.original)

    def as_published(self, result: PublishRecord) -> PublishRecord:
        """The message from which the transformations have made this one."""
        original = dict(self.original)
        properties = result.properties
        if ORIGINAL_PROPERTIES in original:
            prefix = ORIGINAL_PREFIX + h.USER_PROPERTY
            pairs = tuple(
                (name.removeprefix(prefix), value.decode(errors="replace"))
                for name, value in self.original
                if name.startswith(prefix)
            )
            properties = replace(properties, user_properties=pairs)
        topic = original.get(ORIGINAL_TOPIC, result.topic.encode()).decode(errors="replace")
        payload = original.get(ORIGINAL_PAYLOAD, result.payload)
        return replace(result, topic=topic, payload=payload, properties=properties)


@dataclass(frozen=True, slots=True)
class RetainedRecord:
    """One update of a topic's retained message."""

    record: PublishRecord
    """The message. An empty payload deletes the retained message."""
    partition: int
    """Partition of the publish in `tbmq.msg.all`."""
    offset: int
    """Offset of the publish there; the highest wins."""
    subscriptions_read: tuple[int, ...] = ()
    """The publishing node's next offset in each partition of the subscription log."""
    stamp: HookStamp | None = None
    """None if it is stored as it was published."""

    @property
    def topic(self) -> str:
        """The topic name."""
        return self.record.topic

    @property
    def is_deletion(self) -> bool:
        """Whether it deletes the retained message [MQTT-3.3.1-6]."""
        return not self.record.payload


def subscriptions_header(positions: Mapping[int, int]) -> tuple[str, bytes]:
    """The `subscriptions-read` header for these offsets."""
    return SUBSCRIPTIONS_READ, ",".join(str(positions[partition]) for partition in sorted(positions)).encode()


def id_header(partition: int, offset: int) -> tuple[str, bytes]:
    """The last header: the position of the publish in `tbmq.msg.all`."""
    return h.ID, encode_id(partition, offset)


def encode_headers(retained: RetainedRecord) -> h.Headers:
    """All headers of a record."""
    read = ",".join(map(str, retained.subscriptions_read)).encode()
    return [
        *publish_record.encode_headers(retained.record),
        *(retained.stamp.headers if retained.stamp else ()),
        (SUBSCRIPTIONS_READ, read),
        id_header(retained.partition, retained.offset),
    ]


def decode(key: bytes | None, value: bytes | None, headers: RecordHeaders | None) -> RetainedRecord:
    """Decode a record. The broker's two headers are read from the end, so a publisher cannot forge them.

    Raises:
        RecordError: It is malformed.
    """
    last = (headers or ())[-2:]
    if len(last) < 2 or (last[0][0], last[1][0]) != (SUBSCRIPTIONS_READ, h.ID):
        raise RecordError(f"a retained record ends with the headers {SUBSCRIPTIONS_READ} and {h.ID}")
    (_, read), (_, id) = last
    record = publish_record.decode(key, value, headers)
    try:
        validate_topic(record.topic)
    except TopicError as error:
        raise RecordError(str(error)) from None
    partition, offset = decode_id(id)
    if not (0 <= partition < 1 << 31 and 0 <= offset < 1 << 63):
        raise RecordError(f"header {h.ID} is {id!r}: expected a Kafka partition and offset")
    record.retain = True
    stamp = decode_stamp(headers[:-2]) if headers else None
    return RetainedRecord(record, partition, offset, decode_offsets(read), stamp)


def decode_stamp(headers: RecordHeaders) -> HookStamp | None:
    """The stamp with which these headers end, if any; raises `RecordError`."""
    if not headers or headers[-1][0] != HOOKS:
        return None
    original = tuple((name, value or b"") for name, value in headers if name.startswith(ORIGINAL_PREFIX))
    return HookStamp(sys.intern(h.text(HOOKS, headers[-1][1])), original)


def is_later(message: tuple[int, int], copy: tuple[int, int], moved_to: int | None) -> bool:
    """Whether a message was published after a copy of its topic, given their positions in `tbmq.msg.all`.

    Offsets compare only within a partition. If adding partitions has moved the topic since the copy was published,
    all its messages in the partition `moved_to` are later.
    """
    partition, offset = message
    return offset > copy[1] if partition == copy[0] else partition == moved_to


def encode_copy_headers(
    retained: RetainedRecord, filter: str, *, is_new: bool, moved_to: int | None = None
) -> h.Headers:
    """The headers of a copy for one subscription, in the format of a routed record."""
    topic, id, matched = ROUTED_HEADERS
    return [
        *publish_record.encode_headers(retained.record),
        *([] if moved_to is None else [(MOVED_TO, b"%d" % moved_to)]),
        (SUBSCRIBED, _NEW if is_new else _AGAIN),
        (topic, retained.topic.encode()),
        (id, encode_id(COPIES + retained.partition, retained.offset)),
        (matched, filter.encode()),
    ]


@dataclass(frozen=True, slots=True)
class CopyOf:
    """The origin of a retained copy."""

    partition: int
    """Partition of the publish in `tbmq.msg.all`."""
    offset: int
    """Its offset there."""
    is_new: bool
    """Whether the subscription was new, in which case it gets no messages published before the copy."""
    moved_to: int | None = None
    """As in `is_later`."""


def decode_copy(source_partition: int, source_offset: int, headers: RecordHeaders) -> CopyOf:
    """The origin of a record for which `is_copy` holds. The source position comes from its `id` header."""
    is_new = len(headers) >= 4 and headers[-4] == (SUBSCRIBED, _NEW)
    moved_to = None
    if len(headers) >= 5 and headers[-5][0] == MOVED_TO:
        moved_to = h.number(MOVED_TO, headers[-5][1], RULES - COPIES)
    return CopyOf(source_partition - COPIES, source_offset, is_new, moved_to)


def decode_offsets(text: bytes | None) -> tuple[int, ...]:
    """The value of `subscriptions-read`; raises `RecordError`."""
    try:
        return tuple(map(int, text.split(b","))) if text else ()
    except ValueError:
        raise RecordError(f"header {SUBSCRIPTIONS_READ} is {text!r}: expected <offset>,<offset>…") from None
