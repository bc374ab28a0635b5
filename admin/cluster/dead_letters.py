"""Reads the dead letters of a bridge or webhook, and puts them back into its queue.

They are in the Kafka topic of a session that the worker subscribes to them. A letter is known by its offset there.
"""

from collections.abc import Generator, Iterable, Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, replace
from itertools import islice
from typing import Any

from admin.clients.errors import NotFoundError, NotReadyError, RejectedError
from admin.formatting import counted
from sluicemq.contracts import integration_session
from sluicemq.contracts.dead_letter import (
    DEAD_LETTER_PROPERTY,
    RESENT_SOURCE,
    Document,
    decode_letter,
    resent_headers,
)
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.persisted_log import Repeats
from sluicemq.contracts.routed_record import decode_route
from sluicemq.formats import headers as h
from sluicemq.formats.errors import RecordError
from sluicemq.identity.changes import MOST_ITEMS, record_change
from sluicemq.kafka_config.errors import KafkaIOError
from sluicemq.kafka_io import Kafka, KafkaError, KafkaException, Message
from sluicemq.kafka_io.batches import offset_of
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.records import record_headers
from sluicemq.kafka_io.writing import Record, Writer

_LABEL = h.USER_PROPERTY + DEAD_LETTER_PROPERTY
_PARTS_WITHIN = 1_000  # offsets from a letter's first part to its last
_STEP = 2_000  # offsets that are read at a time, going back
_REPEATS_WITHIN = 2_000  # offsets from a letter to the router's repeat; beyond that, a list may have both
_BATCH = 100  # letters that are in memory during a resend; each may have a megabyte
_KEY = b"%d" % RESENT_SOURCE


@dataclass(frozen=True)
class DeadLetter:
    """A message, and why it was diverted."""

    offset: int | None
    """None for one that was found among all messages."""
    at_ms: int
    document: Document

    def without_content(self) -> DeadLetter:
        """Small enough to keep many."""
        letter = self.document
        bare = Document(
            letter.id,
            letter.time,
            letter.topic,
            letter.qos,
            letter.retain,
            error=letter.error,
            direction=letter.direction,
        )
        return replace(self, document=bare)

    def summary(self) -> dict[str, Any]:
        """The fields that lists show."""
        fields = {
            name: getattr(self.document, name) for name in ("id", "topic", "qos", "retain", "direction")
        }
        return {
            "offset": self.offset,
            "diverted_at_ms": self.at_ms,
            **fields,
            "error": self.document.error or "",
        }


class DeadLetters:
    """Those of one integration. The methods block, and raise `ClusterError`."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics, name: str) -> None:
        self._kafka = kafka
        self._topics = topics
        self._name = name
        self._client_id = integration_session.client_id(name)
        self._topic = topics.application(integration_session.dead_letters_client_id(name))
        self._offsets = Offsets(kafka)
        self._ranges = RangeReader(kafka)

    def offsets(self) -> range:
        """Where they are. Not every offset has one."""
        with self._kafka_errors():
            if self._topic not in self._offsets.topics():
                raise NotFoundError(
                    f"no dead letters are kept for {self._name!r}: name a bridge or webhook whose worker has "
                    "run within the last 7 days"
                )
            return range(self._offsets.starts(self._topic, 1)[0], self._offsets.end(self._topic))

    def between(self, start: int = 0, end: int | None = None) -> Generator[DeadLetter]:
        """Oldest first, from one offset to before another."""
        kept = self.offsets()
        return self._read(
            max(start, kept.start), kept.stop if end is None else min(end, kept.stop), kept.stop
        )

    def newest_before(self, end: int | None = None) -> Iterator[DeadLetter]:
        """Newest first, without their content."""
        kept = self.offsets()
        for stop in range(kept.stop if end is None else min(end, kept.stop), kept.start, -_STEP):
            start = stop - _STEP
            letters = self._read(max(kept.start, start - _REPEATS_WITHIN), stop, kept.stop)
            yield from reversed(
                [letter.without_content() for letter in letters if (letter.offset or 0) >= start]
            )

    def since(self, at_ms: int) -> Iterator[DeadLetter]:
        """Oldest first, from a time on."""
        self.offsets()
        with self._kafka_errors():
            return self.between(self._offsets.at_time(self._topic, at_ms, 1)[0])

    def at(self, offset: int) -> DeadLetter:
        """One letter."""
        for letter in list(self.between(offset, offset + 1)):
            return letter
        raise NotFoundError(f"{self._name} has no dead letter at offset {offset}")

    def among_all_messages(self, since_ms: int) -> Iterator[DeadLetter]:
        """Search `tbmq.msg.all`, which also has those of a worker before 0.4.0."""
        self.offsets()
        topic = self._topics.publishes
        with self._kafka_errors():
            ends = self._offsets.ends(topic)
            for partition, start in self._offsets.at_time(topic, since_ms, ends).items():
                for _, at_ms, document in self._join(
                    self._ranges.records(topic, partition, start, ends[partition])
                ):
                    yield DeadLetter(None, at_ms, document)

    def resend(self, letters: Iterable[DeadLetter]) -> int:
        """Append them to the integration's queue, which nobody else reads. Returns their number."""
        remaining = iter(letters)
        count = 0
        ids = list[str]()
        is_complete = False
        try:
            with self._kafka_errors(), closing(Writer(self._kafka)) as writer:
                while batch := [letter.document for letter in islice(remaining, _BATCH)]:
                    count += len(batch)
                    ids += [letter.id for letter in batch[: MOST_ITEMS - len(ids)]]
                    self._append(writer, batch)
            is_complete = True
        finally:
            if count:
                summary = f"Resent {counted(count, 'dead letter')} of {self._name}"
                record_change(
                    summary if is_complete else f"Not confirmed: {summary}", integration=self._name, ids=ids
                )
        return count

    def _append(self, writer: Writer, batch: list[Document]) -> None:
        queue = self._topics.application(self._client_id)
        records = [
            Record(queue, _KEY, letter.payload_bytes, resent_headers(self._name, letter)) for letter in batch
        ]
        if errors := [outcome for outcome in writer.try_all(records) if isinstance(outcome, KafkaError)]:
            if errors[0].code() == KafkaError.MSG_SIZE_TOO_LARGE:
                raise RejectedError(
                    "a dead letter is larger than a Kafka record may be: resend the others by their offsets"
                )
            raise KafkaException(errors[0])

    def _read(self, start: int, stop: int, end: int) -> Generator[DeadLetter]:
        """The letters that begin before `stop`."""
        with self._kafka_errors():
            records = self._ranges.records(self._topic, 0, start, min(end, stop + _PARTS_WITHIN))
            with closing(records):
                for offset, at_ms, document in self._join(_without_repeats(records), stop):
                    yield DeadLetter(offset, at_ms, document)

    def _join(
        self, records: Iterable[Message], stop: float = float("inf")
    ) -> Iterator[tuple[int, int, Document]]:
        """A letter's parts follow each other, because one client publishes them in order."""
        first = 0
        parts = list[bytes]()
        next_label = b""
        for record in records:
            if not parts and offset_of(record) >= stop:
                return
            headers = record_headers(record)
            label = h.first(headers, _LABEL)
            if label is None or h.first(headers, h.CLIENT_ID) != self._client_id.encode():
                continue
            id, _, position = label.rpartition(b" ")
            part, _, count = position.partition(b"/")
            if part == b"1":
                first = offset_of(record)
                parts = []
            elif label != next_label or not parts:
                parts = []
                continue
            parts.append(record.value() or b"")
            next_label = b"%s %d/%s" % (id, len(parts) + 1, count)
            if part == count:
                text = b"".join(parts)
                parts = []
                with suppress(RecordError):  # a hook has changed it
                    if first < stop:
                        yield first, record.timestamp()[1], decode_letter(text)

    @contextmanager
    def _kafka_errors(self) -> Iterator[None]:
        try:
            yield
        except (KafkaException, KafkaIOError) as error:
            raise NotReadyError(f"Kafka at {self._kafka} has failed: {error}") from error


def _without_repeats(records: Iterable[Message]) -> Iterator[Message]:
    """The router writes at least once."""
    repeats = Repeats()
    for record in records:
        try:
            route = decode_route(record_headers(record))
        except RecordError:  # one of the router's markers
            continue
        if not repeats.is_repeat(route.partition, route.offset, "", route.filter):
            yield record
