"""Best-effort writes with a producer of their own, so that an unavailable downlink holds up nothing else (I11).

Readers detect lost, duplicated and reordered records by their sequence numbers.
"""

import asyncio
import logging
from collections import Counter
from collections.abc import Callable
from functools import partial

from sluicemq.contracts.kafka_topics import KafkaTopic
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.kafka_io import Kafka, KafkaError, KafkaException, Producer
from sluicemq.kafka_io.clients import new_best_effort_producer
from sluicemq.kafka_io.connection_watch import ConnectionWatch
from sluicemq.kafka_io.destinations import Destinations
from sluicemq.telemetry.background import watched

log = logging.getLogger(__name__)

_MAX_PENDING_BYTES = 4 << 20  # per partition
_RECORD_OVERHEAD = 1_024  # also bounds the number of pending records
_POLL = 0.02  # seconds; delivery reports only free the budget
_SETTINGS = {
    "queue.buffering.max.messages": 0,  # unlimited
    "queue.buffering.max.kbytes": 1 << 20,
}


class BestEffortWriter:
    """Use it in the event loop. It connects at the first write."""

    def __init__(self, kafka: Kafka, destinations: Destinations) -> None:
        self._kafka = kafka
        self._destinations = destinations
        self._loop = asyncio.get_running_loop()
        self._producer: Producer | None = None
        self._watch = ConnectionWatch(kafka)
        self._pending: Counter[tuple[str, int]] = Counter()
        self._timer: asyncio.TimerHandle | None = None
        self._failing: set[str] = set()
        self._repair: asyncio.Future[set[str]] | None = None
        self._is_closed = False

    def has_room(self, topic: KafkaTopic, partition: int = 0) -> bool:
        """Whether Kafka keeps up with this partition. Check it before `write`."""
        return self._pending[topic.name, partition] < _MAX_PENDING_BYTES

    def write(
        self, topic: KafkaTopic, partition: int, value: bytes, failed: Callable[[], None] | None = None
    ) -> None:
        """Append a record. If that fails, `failed` is called later, and a missing topic is recreated."""
        if self._is_closed:
            return
        if self._producer is not None and self._watch.is_lost(self._producer, topic.name):
            self._disconnect()
        if self._producer is None:
            self._watch.reset()
            self._producer = new_best_effort_producer(self._kafka, _SETTINGS)
        size = len(value) + _RECORD_OVERHEAD
        self._pending[topic.name, partition] += size
        report = partial(self._report, topic, partition, size, failed)
        try:
            self._producer.produce(
                topic.name, value, partition=partition, on_delivery=report, timestamp=epoch_ms()
            )
        except BufferError:
            self._loop.call_soon(report, KafkaError(KafkaError._QUEUE_FULL), None)
        except KafkaException as error:
            self._loop.call_soon(report, error.args[0], None)
        if self._timer is None:
            self._timer = self._loop.call_later(_POLL, self._poll, self._producer)

    def close(self) -> None:
        """Drop the pending records and disconnect."""
        self._is_closed = True
        self._disconnect()

    def _disconnect(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        producer = self._producer
        self._producer = None
        self._timer = None
        if producer is not None:
            producer.purge()
            producer.poll(0)

    def _poll(self, producer: Producer) -> None:
        producer.poll(0)
        self._timer = self._loop.call_later(_POLL, self._poll, producer) if len(producer) else None

    def _report(
        self,
        topic: KafkaTopic,
        partition: int,
        size: int,
        failed: Callable[[], None] | None,
        error: KafkaError | None,
        _record: object,
    ) -> None:
        self._pending[topic.name, partition] -= size
        if error is None or self._is_closed:
            self._failing.discard(topic.name)
            self._watch.reset()
            return
        if topic.name not in self._failing:
            self._failing.add(topic.name)
            log.warning(
                "Cannot write to %s; persistent messages wait in the log: %s", topic.name, error.str()
            )
        if self._repair is None or self._repair.done():
            self._repair = watched(self._loop.run_in_executor(None, self._destinations.unavailable, [topic]))
        if failed is not None:
            failed()
