"""Synthetic edges: they write uplink records as an edge does, and time them until the intake has committed them."""

import struct
import time
from collections.abc import Sequence

from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.link.envelope import PUBLISH, Envelope, wrap
from sluicemq.contracts.link.leases import Join
from sluicemq.contracts.publish_record import PublishRecord, encode_headers
from sluicemq.kafka_io import OFFSET_BEGINNING, TopicPartition
from sluicemq.kafka_io.clients import new_consumer, new_producer

_INCARNATION = "synthetic"
_LEASE_MS = 3_600_000  # longer than a run, so no edge needs heartbeats
_TOPIC = b"intake/reading"
_PAYLOAD = struct.Struct(">d120x")  # the time of sending, in 128 B
_POLL_SECONDS = 0.002


class UplinkWriters:
    """All edges share one producer. `tbmq.msg.all` must have one partition."""

    def __init__(self, bootstrap: str, topics: KafkaTopics) -> None:
        self._topics = topics
        self._sequences: dict[str, int] = {}
        self._producer, self._consumer = new_producer(bootstrap), new_consumer(bootstrap)
        self._consumer.assign([TopicPartition(topics.publishes, 0, OFFSET_BEGINNING)])

    def join(self, nodes: Sequence[str]) -> None:
        """Add edges, whose topics must exist."""
        value, headers = wrap(Join(_LEASE_MS), _INCARNATION, sequence=1)
        for node in nodes:
            self._sequences[node] = 1
            self._producer.produce(self._topics.uplink(node), value, b"", 0, headers=[*headers])

    def publish(self, rate: float, count: int, timeout: float) -> list[float]:
        """Publish at a fixed total rate from the edges in turn; return each message's seconds until its commit.

        Raises:
            RuntimeError: A message was still missing `timeout` seconds after the last one was due.
        """
        nodes, began_at, sent = list(self._sequences), time.monotonic(), 0
        latencies: list[float] = []
        while len(latencies) < count:
            elapsed = time.monotonic() - began_at
            if elapsed > count / rate + timeout:
                raise RuntimeError(f"the intake committed only {len(latencies)} of {count} messages in time")
            while sent < min(count, elapsed * rate):
                self._write(nodes[sent % len(nodes)])
                sent += 1
            self._producer.poll(0)
            record = self._consumer.poll(_POLL_SECONDS)
            if record is not None and record.error() is None and record.key() == _TOPIC:
                latencies.append(time.monotonic() - _PAYLOAD.unpack(record.value() or b"")[0])
        return latencies

    def close(self) -> None:
        """Disconnect."""
        self._producer.purge()
        self._consumer.close()

    def _write(self, node: str) -> None:
        self._sequences[node] += 1
        envelope = Envelope(PUBLISH, _INCARNATION, self._sequences[node])
        headers = encode_headers(PublishRecord("", b"", f"device-{node}", node, qos=1))
        payload = _PAYLOAD.pack(time.monotonic())
        self._producer.produce(
            self._topics.uplink(node), payload, _TOPIC, 0, headers=[envelope.header(), *headers]
        )
