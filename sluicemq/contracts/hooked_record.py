"""What the router's hooks hand back to the coordinators, and the records that follow from it (ADR 64).

The router itself delivers a message that keeps its topic. Two things need a coordinator, and reach it through
`tbmq.msg.hooked`: a message on a new topic, which needs the pending routes of that topic (I2), and a value to retain.
"""

import re
from dataclasses import replace
from typing import NamedTuple

from sluicemq.contracts import publish_record, retained_record
from sluicemq.contracts.publish_record import ACCEPTED_AT
from sluicemq.contracts.retained_record import Acceptance, HookStamp, RecordHeaders, RetainedRecord
from sluicemq.contracts.routed_record import decode_id, decode_route, encode_id
from sluicemq.formats import headers as h
from sluicemq.formats.errors import RecordError, TopicError
from sluicemq.formats.sparkplug_topics import CERTIFICATE_PATTERN
from sluicemq.formats.topics import validate_topic

PUBLISH, RETAIN, SETTLE = "publish", "retain", "settle"
"""The `filter` of a record in `tbmq.msg.hooked`: publish it on its new topic, or only retain it. The third follows
whatever has become of a message with a `Notice`, and has its published topic."""
PASSED_PREFIX = "\0passed\0"
"""Before the topic, in the key of a message of `tbmq.msg.all` that hooks have produced. It passes none again."""
REVIEW_PREFIX = "\0review\0"
"""The same for a retained value that is to pass the present transformations. It is not delivered."""
REVIEWED = "reviewed"
"""Header of such a review: `<id> <topic>` of the stored value."""
TRANSFORMATIONS_TOPIC = "$SYS/router/transformations"
"""Has a retained message while there are transformations. Its stamp is the one that all values need."""
NOTICE_PREFIX = b"\0awaited\0"
"""Before the topic, in the key of a `Notice`."""
INTENT = NOTICE_PREFIX
"""The key of a notice for no topic: its transaction is about to retain values (coordinator/publishing)."""
AWAITED_PAYLOAD = "awaited-payload"
"""Header of a `Notice` that is not settled. The others are those of the message's retained record."""
PAUSE_KEY = b"pause"
"""The key of a `Pause`."""

_SETTLED = "settled"
_REVIEW = b"review"
_CERTIFICATE = re.compile(CERTIFICATE_PATTERN)


def is_transformable(topic: str) -> bool:
    """Whether transformations see this topic's messages."""
    return not topic.startswith("$") or _CERTIFICATE.match(topic) is not None


class Notice(NamedTuple):
    """A record of `tbmq.msg.retained` without a value: a message to retain is passing the transformations.

    It belongs in the partition of its topic's values.
    """

    topic: str
    partition: int
    offset: int
    """Of the message in `tbmq.msg.all`."""
    is_settled: bool = False
    """It has passed them, and any result on this topic precedes this record."""
    is_review: bool = False
    """What has passed them is the stored value with this position, and it has no result."""
    message: RetainedRecord | None = None
    """Until it is settled, the message as it was published. A late one is compared with it."""

    def encode(self) -> tuple[bytes, h.Headers]:
        """The key, and the headers that follow the message's."""
        settled = [(_SETTLED, _REVIEW if self.is_review else b"1")] if self.is_settled else []
        return NOTICE_PREFIX + self.topic.encode(), [
            *settled,
            retained_record.id_header(self.partition, self.offset),
        ]

    @classmethod
    def decode(cls, key: bytes, headers: RecordHeaders) -> Notice:
        """Raises `RecordError`."""
        topic = h.text("(key)", key.removeprefix(NOTICE_PREFIX))
        if (payload := h.first(headers, AWAITED_PAYLOAD)) is not None:
            message = retained_record.decode(topic.encode(), payload, headers)
            return cls(topic, message.partition, message.offset, message=message)
        settled = h.first(headers, _SETTLED)
        return cls(topic, *decode_id(h.first(headers, h.ID)), settled is not None, settled == _REVIEW)


class Pause(bytes):
    """The value of the record that `sluicemq topics grow` appends to each partition of `tbmq.msg.hooked`."""

    @property
    def ends(self) -> tuple[int, ...]:
        """By partition, where the router's earlier records end. Raises `RecordError`."""
        return tuple(h.number("(value)", end, 1 << 62) for end in self.split(b","))


class HookedRecord(NamedTuple):
    """A record of `tbmq.msg.hooked`."""

    action: str
    """`PUBLISH`, `RETAIN` or `SETTLE`."""
    source: tuple[int, int]
    """The source partition and offset. A rule's output has a virtual partition."""
    result: RetainedRecord
    """The message, which is to be retained if it has a stamp. A review's has the position of the stored value."""
    reviewed_topic: str | None
    """Where a review's value is stored; None if it is no review."""

    @property
    def settlement(self) -> Notice:
        """The notice for a `SETTLE`."""
        if self.reviewed_topic is None:
            return Notice(self.result.topic, *self.source, is_settled=True)
        position = self.result.partition, self.result.offset
        return Notice(self.reviewed_topic, *position, is_settled=True, is_review=True)


def decode(value: bytes | None, headers: RecordHeaders) -> HookedRecord:
    """Raises `RecordError` if the record is malformed."""
    route = decode_route(headers)
    try:
        validate_topic(route.topic)
    except TopicError as error:
        raise RecordError(str(error)) from None
    own_headers = headers[:-3]
    message = publish_record.decode(route.topic.encode(), value, own_headers)
    stamp = retained_record.decode_stamp(own_headers)
    message.retain = stamp is not None
    message.routes = ()
    source = position = route.partition, route.offset
    reviewed_topic = None
    if (reviewed := h.first(own_headers, REVIEWED)) is not None:
        id, _, topic = reviewed.partition(b" ")
        position = decode_id(id)
        reviewed_topic = h.text(REVIEWED, topic)
    accepted = Acceptance.decode(h.first(own_headers, ACCEPTED_AT))
    return HookedRecord(
        route.filter, source, RetainedRecord(message, *position, accepted, stamp), reviewed_topic
    )


def taken_before(metadata: str) -> int:
    """The intake's position in a partition of `tbmq.msg.hooked`. It begins the metadata of the inbox's offset."""
    return int(metadata.partition(" ")[0] or 0)


def encode_review(stored: RetainedRecord) -> tuple[bytes, bytes, h.Headers]:
    """The key, value and headers that take a stored value, as it was published, through the transformations."""
    message = stored.record if stored.stamp is None else stored.stamp.as_published(stored.record)
    headers = [
        *publish_record.encode_headers(message),
        stored.accepted.header,
        (REVIEWED, b"%b %b" % (encode_id(stored.partition, stored.offset), stored.topic.encode())),
    ]
    return (REVIEW_PREFIX + message.topic).encode(), message.payload, headers


def announcement(digest: str, offset: int) -> RetainedRecord:
    """The record of `TRANSFORMATIONS_TOPIC`; a deletion if the digest is empty.

    Args:
        digest: Names the transformations.
        offset: A new one of partition 0 of `tbmq.msg.all`, by which it replaces earlier announcements.
    """
    message = publish_record.PublishRecord(TRANSFORMATIONS_TOPIC, digest.encode(), retain=True)
    return RetainedRecord(message, 0, offset, stamp=HookStamp(digest))


def deletion_of(result: RetainedRecord, topic: str) -> RetainedRecord:
    """The deletion of a topic's value, in the place of a result: that has another topic, or no room."""
    stamp = result.stamp and HookStamp(result.stamp.digest)
    return replace(result, record=replace(result.record, topic=topic, payload=b""), stamp=stamp)
