"""Reads the clocks of Kafka's brokers: each dates an empty record in a topic with `LogAppendTime`."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial

from confluent_kafka import TIMESTAMP_LOG_APPEND_TIME, KafkaError, KafkaException, Message

from sluicemq.contracts.wall_clock import uptime_ms
from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_config.timeouts import CONNECT_ROUND_TRIPS
from sluicemq.kafka_io.clients import new_best_effort_producer
from sluicemq.kafka_io.shared_clients import shared_clients

_SETTINGS = {"acks": 1, "message.timeout.ms": 0}  # only the leader's answer matters, and `read` has the limit
_GRACE = 0.5  # seconds for the other brokers once enough have answered; one may be frozen
_POLL = 0.01
_UNSET_MS = 1_577_836_800_000  # 2020; machines that boot without a clock would agree on 1970


@dataclass(frozen=True, slots=True)
class Reading:
    """A broker's clock, as the time that it gives to this machine's uptime 0. A slow answer widens the range."""

    broker: int
    earliest_ms: int
    latest_ms: int

    def ahead_of(self, booted_at_ms: int) -> int:
        """By how many milliseconds it is certainly ahead of another clock; negative if behind."""
        return min(max(booted_at_ms, self.earliest_ms), self.latest_ms) - booted_at_ms


class BrokerClocks:
    """The leaders of one topic."""

    def __init__(self, kafka: Kafka, topic: str) -> None:
        self._kafka = kafka
        self._topic = topic
        self._clients = shared_clients(kafka)
        self.count = 0
        """The brokers that have a replica, as of the latest `read`."""

    def read(self, is_enough: Callable[[Sequence[Reading]], bool]) -> list[Reading]:
        """One reading for each leader that answers. Blocks.

        Raises:
            KafkaException: Kafka does not answer, denies access, or lacks the topic.
        """
        leaders = self._leaders()
        trip = self._clients.round_trip
        readings: list[Reading] = []
        producer = new_best_effort_producer(self._kafka, _SETTINGS)
        sent_ms = uptime_ms()

        def written(broker: int, error: KafkaError | None, record: Message) -> None:
            kind, at_ms = record.timestamp()
            if error is None and kind == TIMESTAMP_LOG_APPEND_TIME and at_ms > _UNSET_MS:
                readings.append(Reading(broker, at_ms - uptime_ms(), at_ms - sent_ms))

        asked = {broker: partition for partition, broker in leaders.items() if broker >= 0}
        for broker, partition in asked.items():
            producer.produce(self._topic, b"", b"", partition, on_delivery=partial(written, broker))
        while producer.flush(_POLL):
            waited = (uptime_ms() - sent_ms) / 1_000
            if waited > (trip.limit(_GRACE) if is_enough(readings) else trip.patience(CONNECT_ROUND_TRIPS)):
                producer.purge()
                producer.poll(0)
                break
        leaders = self._leaders()  # a partition that has moved could give one broker two votes
        return [reading for reading in readings if leaders.get(asked[reading.broker]) == reading.broker]

    def _leaders(self) -> dict[int, int]:
        clients = self._clients
        found = clients.retry(partial(clients.topics, self._topic), clients.round_trip.patience(0))
        topic = found[self._topic]
        if topic.error is not None:
            raise KafkaException(topic.error)
        self.count = len({broker for partition in topic.partitions.values() for broker in partition.replicas})
        return {number: partition.leader for number, partition in topic.partitions.items()}
