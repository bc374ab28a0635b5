"""A stream of messages through the router alone, without gateways: written into Kafka, read from a node's downlink."""

import itertools
import struct
import threading
import time
from types import TracebackType

from sluicemq.contracts import probe_record
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.publish_record import PublishRecord, encode_headers
from sluicemq.kafka_io.clients import new_consumer, new_producer
from sluicemq.kafka_io.offsets import from_end

FILTER = "bench/stream/+"
"""The filter that the node must subscribe to."""
TOPICS = 16
"""Enough to cover all partitions."""
_STAMP = struct.Struct(">QQ")
"""Stream id and sequence number."""
_PAYLOAD = 256


class RoutedStream:
    """Sends messages at a steady rate within its block, and notes when the router begins to route them."""

    def __init__(self, bootstrap: str, topics: KafkaTopics, node: str, rate: float = 100.0) -> None:
        """Prepare; messages are routed to `node` if it is subscribed to `FILTER`.

        Args:
            bootstrap: Kafka's address.
            topics: The names of the Kafka topics.
            node: Whose downlink is read, from its end on.
            rate: Messages a second. They leave by a schedule, whether or not earlier ones have arrived.
        """
        self._topics, self._rate = topics, rate
        self._mark = time.monotonic_ns()
        self._producer = new_producer(bootstrap, {"enable.idempotence": False})
        self._consumer = new_consumer(bootstrap, {"fetch.wait.max.ms": 10})
        self._consumer.assign([from_end(bootstrap, topics.downlink(node))])
        self._over = threading.Event()
        self._first = threading.Event()
        self._threads = [threading.Thread(target=run, daemon=True) for run in (self._publish, self._read)]
        self.answered: dict[int, float] = {}
        """When a generation of the router first answered a probe, by its number."""

    def __enter__(self) -> RoutedStream:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._over.set()
        for thread in self._threads:
            thread.join()
        self._consumer.close()

    def wait_first(self, seconds: float) -> None:
        """Wait for the first message; raises `RuntimeError` on timeout."""
        if not self._first.wait(seconds):
            raise RuntimeError(f"the router routed nothing within {seconds:.0f} s")

    def _publish(self) -> None:
        headers = encode_headers(PublishRecord("", b"", "bench", "bench", 1))
        padding = bytes(_PAYLOAD - _STAMP.size)
        began_at = time.monotonic()
        for number in itertools.count():
            if self._over.wait(max(0.0, began_at + number / self._rate - time.monotonic())):
                break
            key, payload = f"bench/stream/{number % TOPICS}", _STAMP.pack(self._mark, number) + padding
            self._producer.produce(self._topics.publishes, payload, key.encode(), headers=list(headers))
            self._producer.poll(0)
        self._producer.flush(30)

    def _read(self) -> None:
        while not self._over.is_set():
            message = self._consumer.poll(0.2)
            if message is None or message.error() is not None:
                continue
            now, headers = time.monotonic(), message.headers() or []
            if probe_record.is_answer(headers):  # type: ignore[arg-type] # invariance only
                answer = probe_record.decode_answer(headers)  # type: ignore[arg-type] # invariance only
                self.answered.setdefault(answer.generation, now)
                continue
            mark, _ = _STAMP.unpack_from(message.value() or b"")
            if mark == self._mark:  # skip leftovers of an earlier stream
                self._first.set()
