"""The state of `tbmq.msg.retained`: for each topic, the record with the highest offset in `tbmq.msg.all`.

No I/O and no clock. Times are epoch milliseconds.
"""

import heapq
import sys
from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from enum import Enum, auto

import msgspec

from sluicemq.contracts.deadlines import push_deadline
from sluicemq.contracts.deletion_times import DeletionTimes
from sluicemq.contracts.hooked_record import TRANSFORMATIONS_TOPIC, is_transformable
from sluicemq.contracts.publish_record import NO_PROPERTIES, MessageProperties, PublishRecord
from sluicemq.contracts.retained_record import Acceptance, HookStamp, RetainedRecord
from sluicemq.contracts.topic_index import TopicIndex
from sluicemq.formats.headers import USER_PROPERTY_BYTES
from sluicemq.formats.mount_points import TENANT_ID_PREFIX, split_client_id
from sluicemq.formats.system_topics import SYSTEM_PREFIX

_DELETIONS = 10_000
"""How many recent deletions are kept whole, to recognize an older message that follows one."""
_DELETION_BYTES = 16 << 20  # they have no payload, but a topic and properties


def charged_bytes(record: PublishRecord, stamp: HookStamp | None = None) -> int:
    """What a retained message counts towards the quota; 0 for the broker's own statistics."""
    if not record.client_id and record.topic.startswith(SYSTEM_PREFIX):
        return 0
    size = len(record.payload) + (stamp.size if stamp else 0)
    texts = [record.topic, record.client_id]
    if (properties := record.properties) is not NO_PROPERTIES:
        size += len(properties.correlation_data or b"") + USER_PROPERTY_BYTES * len(
            properties.user_properties
        )
        texts += properties.content_type or "", properties.response_topic or ""
        texts += map("".join, properties.user_properties)
    return size + len("".join(texts).encode())


class Retained(msgspec.Struct, eq=False, gc=False):
    """The retained message of a topic. There may be millions, so it is flat, and hidden from the garbage collector."""

    topic: str
    payload: bytes
    client_id: str
    node: str
    qos: int
    protocol: int
    properties: MessageProperties
    """These are as in `PublishRecord`."""
    partition: int
    """Partition of its publish in `tbmq.msg.all`."""
    offset: int
    """Its offset there."""
    sequence: int
    """Identifies its entry in the expiry heap; 0 without one."""
    expires_at_ms: int | None
    """When it expires; None for never."""
    log_partition: int
    log_offset: int
    """The position of its record in `tbmq.msg.retained`."""
    accepted_at_ms: int
    was_due: bool
    """Its `Acceptance`."""
    size: int
    """Its `charged_bytes`."""
    stamp: HookStamp | None = None
    """As in `RetainedRecord`."""

    @property
    def accepted(self) -> Acceptance:
        """As in `RetainedRecord`."""
        return Acceptance(self.accepted_at_ms, self.was_due)

    @property
    def record(self) -> PublishRecord:
        """A new copy of the message."""
        return PublishRecord(
            self.topic,
            self.payload,
            self.client_id,
            self.node,
            self.qos,
            True,
            self.protocol,
            self.properties,
        )


class RetainedEffect(Enum):
    """What a record of the log means."""

    NEW = auto()
    """It becomes the current record."""
    KNOWN = auto()
    """It repeats the current record."""
    STALE = auto()
    """The current record is newer, and must be appended again to survive compaction."""


def _digest(message: Retained | RetainedRecord) -> str:
    return message.stamp.digest if message.stamp else ""


class RetainedView:
    """All retained messages."""

    def __init__(self) -> None:
        self._index: TopicIndex[Retained] = TopicIndex()
        self._deletions: dict[str, RetainedRecord] = {}
        self._expiries: list[tuple[int, str, int]] = []  # a heap: when, topic, sequence
        self._expiring = 0
        self._highest: dict[int, int] = {}
        self._sequence = 0
        self._deletion_bytes = 0
        self.earlier_deletions = DeletionTimes()
        """Those that `winner` no longer returns."""
        self._watches: list[dict[str, RetainedRecord | None]] = []
        self.charged_messages = self.charged_bytes = 0
        """What counts towards the quota."""
        self.tenant_messages: Counter[str] = Counter()
        self.tenant_bytes: Counter[str] = Counter()
        """The part of that which each tenant's clients have published."""
        self.transformations = ""
        """The digest of the cluster's transformations; empty while it has none. Any thread may read it."""

    def __len__(self) -> int:
        return len(self._index)

    def __iter__(self) -> Iterator[Retained]:
        return iter(self._index)

    def withholds(self, held: Retained | RetainedRecord) -> bool:
        """Whether a message has yet to pass the transformations, so that no subscriber or viewer may get it."""
        if not self.transformations or _digest(held) == self.transformations:
            return False
        return is_transformable(held.topic)

    def get(self, topic: str) -> Retained | None:
        """A topic's retained message."""
        return self._index.get(topic)

    def is_current(self, topic: str, partition: int, offset: int) -> bool:
        """Whether the publish at this position of `tbmq.msg.all` is still the topic's retained message."""
        held = self._index.get(topic)
        return held is not None and (held.partition, held.offset) == (partition, offset)

    def find(self, filter: str) -> Iterator[Retained | None]:
        """The messages that match a filter, with pauses as in `TopicIndex.find`."""
        return self._index.find(filter)

    def may_match(self, filter: str) -> bool:
        """False if `find` would yield nothing."""
        return self._index.may_match(filter)

    def take(
        self, record: RetainedRecord, now_ms: int, position: tuple[int, int] = (0, 0), size: int = 0
    ) -> RetainedEffect:
        """Apply the record at this partition and offset of the log. A shortened one comes with its charged `size`."""
        self._highest[record.partition] = max(record.offset, self._highest.get(record.partition, -1))
        topic = record.topic
        held = self._index.get(topic)
        known = self._deletions.get(topic) if held is None else held
        if known is not None and known.partition == record.partition:
            if known.offset > record.offset:
                return RetainedEffect.STALE
            # An expiry tombstone has the message's own offset, and so has the result of other transformations.
            is_expiry = record.is_deletion and held is not None
            if known.offset == record.offset and not is_expiry and _digest(known) == _digest(record):
                return RetainedEffect.KNOWN
        if record.is_deletion:
            self._delete(record)
        else:
            self._put(record, now_ms, position, size or charged_bytes(record.record, record.stamp))
        if topic == TRANSFORMATIONS_TOPIC:
            self.transformations = _digest(record)
        return RetainedEffect.NEW

    def winner(self, topic: str) -> RetainedRecord | None:
        """A topic's current record, which may be a deletion."""
        if (held := self._index.get(topic)) is not None:
            return RetainedRecord(held.record, held.partition, held.offset, held.accepted, held.stamp)
        return self._deletions.get(topic)

    def new_watch(self) -> dict[str, RetainedRecord | None]:
        """A dict to which any thread may add topics. When the view forgets a deletion of one, it puts it there."""
        self._watches.append({})
        return self._watches[-1]

    def used_offsets(self) -> set[tuple[int, int]]:
        """Each partition of `tbmq.msg.all` with the highest offset that a record has named."""
        return set(self._highest.items())

    def next_expiry_ms(self) -> int | None:
        """When the next message expires."""
        return self._expiries[0][0] if self._expiries else None

    def expire(self, now_ms: int) -> list[RetainedRecord]:
        """Remove expired messages [MQTT-3.3.2-5]; returns their tombstones."""
        gone = []
        while self._expiries and self._expiries[0][0] <= now_ms:
            _, topic, sequence = heapq.heappop(self._expiries)
            held = self._index.get(topic)
            if held is not None and held.sequence == sequence:
                empty = replace(held.record, payload=b"")
                stamp = held.stamp and HookStamp(held.stamp.digest)
                gone.append(RetainedRecord(empty, held.partition, held.offset, held.accepted, stamp))
                self._delete(gone[-1])
        return gone

    def _put(self, record: RetainedRecord, now_ms: int, position: tuple[int, int], size: int) -> None:
        message = record.record
        expires_at = None
        sequence = 0
        if (expiry := message.properties.message_expiry) is not None:
            # A publisher's fast clock must not prolong a message's life.
            published_at = min(message.properties.published_at_ms or now_ms, now_ms)
            expires_at = published_at + expiry * 1_000
            self._sequence += 1
            sequence = self._sequence
        self._forget(message.topic)
        held = Retained(
            message.topic, message.payload, message.client_id, sys.intern(message.node), message.qos,
            message.protocol, message.properties, record.partition, record.offset, sequence, expires_at, *position,
            *record.accepted, size, record.stamp,
        )  # fmt: skip
        if held.size:
            self.charged_messages += 1
        self.charged_bytes += held.size
        if held.client_id.startswith(TENANT_ID_PREFIX):
            self._charge_tenant(held, 1)
        self._index.put(message.topic, held)
        if expires_at is not None:
            self._expiring += 1
            entry = expires_at, message.topic, sequence
            push_deadline(self._expiries, entry, self._expiring, self._is_current)

    def _delete(self, deletion: RetainedRecord) -> None:
        self._forget(deletion.topic)
        self._index.remove(deletion.topic)
        self._deletions[deletion.topic] = deletion
        self._deletion_bytes += charged_bytes(deletion.record, deletion.stamp)
        while len(self._deletions) > _DELETIONS or self._deletion_bytes > _DELETION_BYTES:
            oldest = next(iter(self._deletions.values()))
            self.earlier_deletions.add(oldest.topic, oldest.accepted.at_ms)
            for watched in self._watches:
                if oldest.topic in watched:
                    watched[oldest.topic] = oldest
            self._forget(oldest.topic)

    def _forget(self, topic: str) -> None:
        if (deletion := self._deletions.pop(topic, None)) is not None:
            self._deletion_bytes -= charged_bytes(deletion.record, deletion.stamp)
        elif (held := self._index.get(topic)) is not None:
            if held.expires_at_ms is not None:
                self._expiring -= 1
            if held.size > 0:
                self.charged_messages -= 1
            self.charged_bytes -= held.size
            if held.client_id.startswith(TENANT_ID_PREFIX):
                self._charge_tenant(held, -1)

    def _charge_tenant(self, held: Retained, sign: int) -> None:
        tenant, _ = split_client_id(held.client_id)
        self.tenant_messages[tenant] += sign
        self.tenant_bytes[tenant] += sign * held.size
        if not self.tenant_messages[tenant]:
            del self.tenant_messages[tenant], self.tenant_bytes[tenant]

    def _is_current(self, entry: tuple[int, str, int]) -> bool:
        _, topic, sequence = entry
        held = self._index.get(topic)
        return held is not None and held.sequence == sequence
