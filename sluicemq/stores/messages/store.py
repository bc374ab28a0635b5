"""The message store: written partition by partition, read by topic or filter, offset or time."""

import heapq
import itertools
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

from sqlalchemy import ColumnElement, Connection, Select, bindparam, delete, func, insert, select, update

from sluicemq.formats.headers import Headers
from sluicemq.formats.topics import matches, shape_of, validate_filter, validate_topic
from sluicemq.stores import schemas, stored_headers
from sluicemq.stores.log_positions import LogDatabase
from sluicemq.stores.messages.tables import MESSAGES, POSITIONS, TOPICS

_MAX_PARAMETERS = 500
"""Parameters per statement; databases allow only a few thousand."""
_PREFIX_LENGTH = 1_000
"""Characters of a filter that the database compares; SQLite rejects patterns above 50,000 bytes."""


@dataclass(frozen=True, slots=True)
class ArrivedMessage:
    """A message read from `tbmq.msg.all`."""

    offset: int
    """Its offset in its Kafka partition."""
    at_ms: int
    """The record's timestamp."""
    topic: str
    client_id: str
    qos: int
    headers: Sequence[tuple[str, bytes | None]]
    payload: bytes


@dataclass(frozen=True, slots=True)
class FoundMessage:
    """A message read from the store."""

    topic: str
    offset: int
    """Sequence number within the MQTT topic, from 1."""
    at_ms: int
    """The Kafka record's timestamp, in epoch milliseconds."""
    qos: int
    client_id: str
    """The publisher."""
    payload: bytes
    headers: Headers
    """All headers of the Kafka record."""
    kafka: tuple[int, int]
    """Partition and offset in `tbmq.msg.all`."""


@dataclass(frozen=True, slots=True)
class MessageRange:
    """A message query; results are sorted oldest first."""

    filter: str
    """A topic, or a filter with wildcards."""
    from_offset: int | None = None
    """Per-topic start offset, inclusive."""
    to_offset: int | None = None
    """Per-topic end offset, exclusive."""
    from_ms: int | None = None
    to_ms: int | None = None
    """With `from_ms`, a half-open time range in epoch milliseconds."""
    limit: int = 100
    newest: bool = False
    """Whether the limit keeps the newest instead of the oldest."""


@dataclass(frozen=True, slots=True)
class TopicPage:
    """Consecutive messages of one topic, oldest first."""

    messages: list[FoundMessage]
    first_offset: int | None
    last_offset: int | None
    """With `first_offset`, the topic's oldest and newest stored message; None if it has none."""


@dataclass(frozen=True, slots=True)
class StoredTopic:
    """A topic that has or had stored messages."""

    topic: str
    last_offset: int
    """The offset of its newest message, deleted or not."""


class MessageStore:
    """Published messages in SQL. All methods block and may raise StoreUnavailableError."""

    def __init__(self, url: str) -> None:
        """Open the database; see `LogDatabase`."""
        self._database = LogDatabase(url, schemas.MESSAGES, POSITIONS, supports_mysql=True)
        self.positions = self._database.positions
        self.misconfiguration = self._database.misconfiguration
        self.close = self._database.close

    def write(
        self, partition: int, begins: int | None, next_offset: int, messages: Sequence[ArrivedMessage]
    ) -> None:
        """Write messages, given in offset order, and advance the partition to `next_offset`, atomically.

        Raises:
            StalePositionError: The stored position is not `begins`; nothing is written.
        """
        self._database.advance(
            partition, begins, next_offset, lambda connection: _insert(connection, partition, messages)
        )

    def find(self, wanted: MessageRange) -> list[FoundMessage]:
        """Matching messages, sorted by offset for a single topic and by time for a wildcard filter.

        Raises:
            TopicError: The filter is invalid.
        """
        validate_filter(wanted.filter)
        with self._database.reading() as connection:
            topics = _topics(connection, wanted.filter)
            ids = list(topics)
            found = [
                # Read to the end within the transaction.
                connection.execute(_range(wanted, ids[first : first + _MAX_PARAMETERS])).all()
                for first in range(0, len(ids), _MAX_PARAMETERS)
            ]
        order = _offset_order if shape_of(wanted.filter) is None else _time_order
        merged = heapq.merge(*found, key=order, reverse=wanted.newest)
        rows = list(itertools.islice(merged, wanted.limit))
        return [_found(topics[row.topic_id], row) for row in (reversed(rows) if wanted.newest else rows)]

    def page(self, wanted: MessageRange, max_bytes: int) -> TopicPage:
        """Like `find` for one topic, but load only `max_bytes` of payloads and headers, or one larger message.

        Raises:
            TopicError: `wanted.filter` is not a valid topic name.
        """
        validate_topic(wanted.filter)
        columns = MESSAGES.c
        size = func.length(columns.payload) + func.length(columns.headers) + func.length(columns.client_id)
        with self._database.reading() as connection:
            ids = list(_topics(connection, wanted.filter))
            sizes = connection.scalars(_range(wanted, ids).with_only_columns(size)).all()
            fitting = sum(total <= max_bytes for total in itertools.accumulate(sizes))
            rows = connection.execute(_range(replace(wanted, limit=max(fitting, 1)), ids)).all()
            first, last = (  # two queries, because SQLite would scan the topic for both at once
                connection.scalar(select(bound).where(columns.topic_id.in_(ids)))
                for bound in (func.min(columns.topic_offset), func.max(columns.topic_offset))
            )
        return TopicPage([_found(wanted.filter, row) for row in sorted(rows, key=_offset_order)], first, last)

    def topics(self, search: str, offset: int, limit: int) -> tuple[int, list[StoredTopic]]:
        """The number of topics that contain `search`, in any case, and one page of them by name."""
        if "\0" in search:  # no topic has it, and PostgreSQL rejects it
            return 0, []
        is_match = TOPICS.c.topic.icontains(search, autoescape=True)
        # MySQL sorts by a prefix only, so the id keeps the pages of long names apart.
        found = select(TOPICS).where(is_match).order_by(TOPICS.c.topic, TOPICS.c.id)
        with self._database.reading() as connection:
            total = connection.scalar(select(func.count()).where(is_match)) or 0
            rows = connection.execute(found.offset(min(offset, total)).limit(limit))
            return total, [StoredTopic(row.topic, row.last_offset) for row in rows]

    def last_offset(self, topic: str) -> int:
        """The offset of a topic's newest message, deleted or not; 0 where there was none."""
        with self._database.reading() as connection:
            return connection.scalar(select(TOPICS.c.last_offset).filter_by(topic=topic)) or 0

    def drop_older(self, before_ms: int) -> int:
        """Delete messages older than `before_ms` and return their count. Topic offsets are not reset."""
        with self._database.writing() as connection:
            return connection.execute(delete(MESSAGES).where(MESSAGES.c.at_ms < before_ms)).rowcount

    def expire(self, before_ms: int) -> int:
        """Like `drop_older`, but keep what arrived after the oldest remaining message of its Kafka partition.

        A clock that was behind may have dated it.
        """
        columns = MESSAGES.c
        dropped = 0
        is_old = columns.at_ms < before_ms
        with self._database.writing() as connection:
            for partition in connection.scalars(
                select(columns.kafka_partition).where(is_old).distinct()
            ).all():
                is_here = columns.kafka_partition == partition
                kept = select(columns.kafka_offset).where(is_here, ~is_old).order_by(columns.at_ms)
                expired = delete(MESSAGES).where(is_here, is_old)
                if (first_kept := connection.scalar(kept.limit(1))) is not None:
                    expired = expired.where(columns.kafka_offset < first_kept)
                dropped += connection.execute(expired).rowcount
        return dropped


def _insert(connection: Connection, partition: int, messages: Sequence[ArrivedMessage]) -> None:
    if not messages:
        return
    known = _lock_topics(connection, {message.topic for message in messages})
    rows = []
    for message in messages:
        topic_id, last = known[message.topic]
        known[message.topic] = (topic_id, last + 1)
        rows.append(
            {
                "topic_id": topic_id,
                "topic_offset": last + 1,
                "at_ms": message.at_ms,
                "kafka_partition": partition,
                "kafka_offset": message.offset,
                "qos": message.qos,
                "client_id": message.client_id,
                "headers": stored_headers.encode(message.headers),
                "payload": message.payload,
            }
        )
    connection.execute(insert(MESSAGES), rows)
    moved = update(TOPICS).where(TOPICS.c.id == bindparam("topic_id")).values(last_offset=bindparam("last"))
    connection.execute(moved, [{"topic_id": topic_id, "last": last} for topic_id, last in known.values()])


def _lock_topics(connection: Connection, topics: set[str]) -> dict[str, tuple[int, int]]:
    """Lock the topics' rows, creating missing ones; returns topic → (id, last offset).

    Locks are taken in sorted order to avoid deadlocks: after partitions are added, two may share topics.
    """
    found: dict[str, tuple[int, int]] = {}
    ordered = sorted(topics)
    for attempt in range(2):
        missing = [topic for topic in ordered if topic not in found]
        if attempt and missing:
            connection.execute(insert(TOPICS), [{"topic": topic, "last_offset": 0} for topic in missing])
        for first in range(0, len(missing), _MAX_PARAMETERS):
            some = missing[first : first + _MAX_PARAMETERS]
            locked = select(TOPICS).where(TOPICS.c.topic.in_(some)).order_by(TOPICS.c.topic).with_for_update()
            found |= {row.topic: (row.id, row.last_offset) for row in connection.execute(locked)}
    return found


def _topics(connection: Connection, filter: str) -> dict[int, str]:
    """The topics that match a filter, by id."""
    literal = "/".join(itertools.takewhile(lambda level: level not in ("+", "#"), filter.split("/")))
    topics = select(TOPICS.c.id, TOPICS.c.topic)
    if literal == filter:
        topics = topics.where(TOPICS.c.topic == filter)
    elif literal:
        topics = topics.where(TOPICS.c.topic.startswith(literal[:_PREFIX_LENGTH], autoescape=True))
    return {row.id: row.topic for row in connection.execute(topics) if matches(filter, row.topic)}


def _range(wanted: MessageRange, topic_ids: Sequence[int]) -> Select[Any]:
    columns = MESSAGES.c
    conditions: list[ColumnElement[bool]] = [columns.topic_id.in_(topic_ids)]
    if wanted.from_offset is not None:
        conditions.append(columns.topic_offset >= wanted.from_offset)
    if wanted.to_offset is not None:
        conditions.append(columns.topic_offset < wanted.to_offset)
    if wanted.from_ms is not None:
        conditions.append(columns.at_ms >= wanted.from_ms)
    if wanted.to_ms is not None:
        conditions.append(columns.at_ms < wanted.to_ms)
    by_time = (columns.at_ms, columns.kafka_partition, columns.kafka_offset)
    order = (columns.topic_offset,) if shape_of(wanted.filter) is None else by_time
    found = select(MESSAGES).where(*conditions).limit(wanted.limit)
    return found.order_by(*(each.desc() if wanted.newest else each.asc() for each in order))


def _offset_order(row: Any) -> int:
    return int(row.topic_offset)


def _time_order(row: Any) -> tuple[int, int, int]:
    return row.at_ms, row.kafka_partition, row.kafka_offset


def _found(topic: str, row: Any) -> FoundMessage:
    headers = [(name, value or b"") for name, value in stored_headers.decode(row.headers)]
    return FoundMessage(
        topic, row.topic_offset, row.at_ms, row.qos, row.client_id, row.payload, headers,
        (row.kafka_partition, row.kafka_offset),
    )  # fmt: skip
