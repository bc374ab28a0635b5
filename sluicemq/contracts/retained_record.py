"""Retained messages: records of `tbmq.msg.retained`, and their copies in the logs of persistent sessions.

Key = topic name (UTF-8), value = the unmodified payload; null deletes. The headers are those of the publish, then
`accepted-at` and `id`, its position in `tbmq.msg.all`. The record with the highest position wins, because two
gateways may append here in a different order than they published.
"""

import sys
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from sluicemq.contracts import publish_record
from sluicemq.contracts.publish_record import PublishRecord
from sluicemq.contracts.routed_record import COPIES as COPIES
from sluicemq.contracts.routed_record import ROUTED_HEADERS, decode_id, encode_id
from sluicemq.contracts.routed_record import is_copy as is_copy
from sluicemq.formats import headers as h
from sluicemq.formats.errors import RecordError, TopicError
from sluicemq.formats.topics import validate_topic

ACCEPTED_AT = publish_record.ACCEPTED_AT
"""Header: an `Acceptance`."""
SUBSCRIBED = "subscribed"
"""Header of a copy: the id of the connection whose SUBSCRIBE it answers."""

HOOKS = "hooks"
"""Header of a value that has passed transformations, before `accepted-at`: their digest."""
ORIGINAL_PREFIX = "original:"
"""Begins the names of the headers before that one, which hold what the transformations have changed."""
ORIGINAL_TOPIC, ORIGINAL_PAYLOAD = f"{ORIGINAL_PREFIX}topic", f"{ORIGINAL_PREFIX}payload"
ORIGINAL_PROPERTIES = f"{ORIGINAL_PREFIX}properties"
"""Empty. The user properties have changed, and the published ones follow as `original:user-property:<name>`."""

_DUE = b" due"

RecordHeaders = Sequence[tuple[str, bytes | None]]


class Acceptance(NamedTuple):
    """When the broker accepted a message, by which a late one is recognized (coordinator/publishing/late_values.py)."""

    at_ms: int = 0
    """By the cluster's clock; 0 if it is unknown."""
    was_due: bool = False
    """Whether it is a will or a delayed message, which has no place among the other messages of its node."""

    @property
    def header(self) -> tuple[str, bytes]:
        """As it is stored."""
        return ACCEPTED_AT, b"%d%b" % (self.at_ms, _DUE if self.was_due else b"")

    @classmethod
    def decode(cls, value: bytes | None) -> Acceptance:
        """The value of the header, if there is one; raises `RecordError`."""
        if value is None:
            return UNDATED
        return cls(h.number(ACCEPTED_AT, value.removesuffix(_DUE), 1 << 53), value.endswith(_DUE))

    @classmethod
    def of_written(cls, message: PublishRecord, timestamp_ms: int) -> Acceptance:
        """For a record without the header. A spool has noted an earlier time than Kafka's, which is -1 if unknown."""
        return cls(max(min(message.properties.published_at_ms or timestamp_ms, timestamp_ms), 0))


UNDATED = Acceptance()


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
    accepted: Acceptance = UNDATED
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


def id_header(partition: int, offset: int) -> tuple[str, bytes]:
    """The last header: the position of the publish in `tbmq.msg.all`."""
    return h.ID, encode_id(partition, offset)


def encode_headers(retained: RetainedRecord) -> h.Headers:
    """All headers of a record."""
    return [
        *publish_record.encode_headers(retained.record),
        *(retained.stamp.headers if retained.stamp else ()),
        retained.accepted.header,
        id_header(retained.partition, retained.offset),
    ]


def decode(
    key: bytes | None, value: bytes | None, headers: RecordHeaders | None, written_at_ms: int = 0
) -> RetainedRecord:
    """Decode a record. The broker's two headers are read from the end, so a publisher cannot forge them.

    Without `accepted-at`, it counts from `written_at_ms`, its Kafka timestamp.

    Raises:
        RecordError: It is malformed.
    """
    last = (headers or ())[-2:]
    if len(last) < 2 or last[1][0] != h.ID:
        raise RecordError(f"a retained record ends with the headers {ACCEPTED_AT} and {h.ID}")
    id = last[1][1]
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
    header = h.first(last, ACCEPTED_AT)
    accepted = Acceptance.of_written(record, written_at_ms) if header is None else Acceptance.decode(header)
    return RetainedRecord(record, partition, offset, accepted, stamp)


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


def encode_copy_headers(retained: RetainedRecord, filter: str, connection_id: str) -> h.Headers:
    """The headers of a copy for one subscription, in the format of a routed record."""
    topic, id, matched = ROUTED_HEADERS
    return [
        *publish_record.encode_headers(retained.record),
        (SUBSCRIBED, connection_id.encode()),
        (topic, retained.topic.encode()),
        (id, encode_id(COPIES + retained.partition, retained.offset)),
        (matched, filter.encode()),
    ]


def is_copy_for(headers: RecordHeaders, connection_id: str) -> bool:
    """Whether a copy answers a SUBSCRIBE of this connection."""
    return len(headers) >= 4 and headers[-4] == (SUBSCRIBED, connection_id.encode())
