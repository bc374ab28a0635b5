"""Drains a full store, whose acknowledgements are later in the log than the batch it rejects.

The driver reads ahead. What is acknowledged or cleared there is deleted from the store at once, and left out of the
rejected batch, so only messages that are still queued need memory. Positions move in log order as always.
"""

import logging
import threading
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from sinks.log import OFFSETS_PER_BATCH
from sluicemq.contracts.persisted_log import ClientChanges
from sluicemq.contracts.persisted_record import EVENT, Event, EventKind, decode_all
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_io import Kafka, KafkaException, Message
from sluicemq.kafka_io.batches import offset_of
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.stores import Store, StoreUnavailableError

_log = logging.getLogger(__name__)


class ReadAhead:
    """Serves one rejected batch, and reads each later record once."""

    def __init__(self, kafka: Kafka, topic: str, store: Store, stopping: threading.Event) -> None:
        self._topic = topic
        self._store = store
        self._offsets = Offsets(kafka, is_cancelled=stopping.is_set)
        self._reader = RangeReader(kafka, is_cancelled=stopping.is_set)
        self._read_to: dict[int, int] = {}
        self._unswept: set[int] = set()
        """The partitions in which it has released messages, whose bodies may be unused now."""
        self.finished: dict[int, dict[str, ClientChanges]] = {}
        """By partition and client, the `cleared` and `deleted` offsets that the batch need not store."""

    def advance(self, positions: Mapping[int, int | None]) -> None:
        """Read to the current end of the log. After a failure, the next call continues where this one stopped."""
        try:
            ends = self._offsets.ends(self._topic)
            for partition, first in self._offsets.starts(self._topic, ends).items():
                position = max(first, positions.get(partition) or 0)
                start = max(position, self._read_to.get(partition, 0))
                for records in self._reader.batches(self._topic, partition, start, ends[partition]):
                    self._apply(partition, position, _events(records))
                    self._read_to[partition] = offset_of(records[-1]) + 1
                if partition in self._unswept:
                    self._store.sweep(partition, is_thorough=True)
                    self._unswept.remove(partition)
        except (KafkaException, StoreUnavailableError) as error:
            _log.warning("Cannot free memory in the store; retrying: %s", error)

    def _apply(self, partition: int, position: int, events: Iterable[Event]) -> None:
        stored: dict[str, ClientChanges] = defaultdict(ClientChanges)
        rejected = self.finished.setdefault(partition, defaultdict(ClientChanges))
        for event in events:
            if event.kind is EventKind.CLEARED:
                stored[event.client_id].cleared = rejected[event.client_id].cleared = event.offset
            elif event.kind is EventKind.ACKED:
                for offset in event.offsets:
                    if offset < position:
                        stored[event.client_id].deleted.add(offset)
                    elif offset < min(event.offset, position + OFFSETS_PER_BATCH):  # bounds the memory
                        rejected[event.client_id].deleted.add(offset)
        if stored:
            self._unswept.add(partition)
            self._store.release(partition, stored)


def _events(records: Iterable[Message]) -> Iterator[Event]:
    for record in records:
        headers: Any = record.headers()
        if not headers or headers[0][0] != EVENT:
            continue
        try:
            decoded = decode_all(offset_of(record), record.key(), record.value(), headers)
        except RecordError:
            continue
        yield from (event for event in decoded if isinstance(event, Event))
