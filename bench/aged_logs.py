"""Compacted topics as they look after long use and before compaction: many updates of the same keys."""

import itertools
import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing
from dataclasses import replace

from bench.administration import sessions
from bench.load.process import LoadError
from sluicemq.contracts import (
    delayed_record,
    publish_record,
    removal_record,
    retained_record,
    session_record,
    shared_record,
    state_record,
    subscription_record,
)
from sluicemq.contracts.kafka_topics import KafkaTopic, KafkaTopics, subscription_partition
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.publish_record import PublishRecord
from sluicemq.contracts.subscription_record import DEVICE_KIND, SubscriptionRecord
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.headers import Headers
from sluicemq.formats.message_table import PROBE_KEY
from sluicemq.kafka_io import Kafka, TopicPartition
from sluicemq.kafka_io.clients import new_consumer, new_producer

UPDATES = 100
"""Records per device in the session, subscription and retained topics."""
BATCH = 200
"""The most records in one Kafka record batch."""
PARTITIONS, SUBSCRIPTION_PARTITIONS = 4, 2

Record = tuple[bytes, bytes | None, int, Headers]
"""Key, value, partition and headers."""

_BY_KEY = -1
_PAYLOAD = b"x" * 64


def uncompacted(topics: KafkaTopics) -> list[KafkaTopic]:
    """A cluster's topics, with segments so large that Kafka compacts nothing during the bench."""
    shared = topics.shared(PARTITIONS, SUBSCRIPTION_PARTITIONS)
    return [replace(topic, config={**topic.config, "segment.bytes": str(1 << 30)}) for topic in shared]


def age(kafka: Kafka, topics: KafkaTopics, count: int) -> list[KafkaTopic]:
    """Write `count` records to every compacted topic, and return those topics."""
    devices = dict(sessions(count // UPDATES))
    histories = {
        topics.sessions: _sessions(devices),
        topics.subscriptions: _subscriptions(list(devices)),
        topics.retained: _retained(list(devices)),
        topics.share_states: _share_states(),
        topics.delayed: _delayed(),
        topics.removed_applications: _removals(list(devices)),
        topics.states: _states(),
    }
    compacted = [
        topic for topic in uncompacted(topics) if "compact" in topic.config.get("cleanup.policy", "")
    ]
    for topic in compacted:
        write(kafka, topic.name, itertools.islice(histories[topic.name], count))
    # The offsets that the retained records refer to.
    write(kafka, topics.publishes, [(PROBE_KEY.encode(), b"", 0, [])] * UPDATES)
    return compacted


def write(kafka: Kafka, topic: str, records: Iterable[Record]) -> None:
    """Append records and wait until Kafka has them."""
    producer = new_producer(kafka, {"linger.ms": 5, "batch.num.messages": BATCH})
    remaining = iter(records)
    while True:
        for key, value, partition, headers in itertools.islice(
            remaining, 50_000
        ):  # fits the producer's queue
            producer.produce(topic, value, key, partition, headers=list(headers))
        if not len(producer):
            return
        if producer.flush(60):
            raise LoadError(f"Kafka does not accept the records of {topic}")


def seconds_to_consume(kafka: Kafka, topics: Sequence[KafkaTopic], count: int) -> float:
    """How long a plain consumer takes to fetch and discard `count` records per topic; fails if there are fewer."""
    began_at = time.monotonic()
    left = count * len(topics)
    with closing(new_consumer(kafka, {"fetch.queue.backoff.ms": 10})) as consumer:
        consumer.assign(
            [TopicPartition(topic.name, number, 0) for topic in topics for number in range(topic.partitions)]
        )
        while left:
            records = consumer.consume(min(left, 500), 30)
            if not records:
                raise LoadError(f"{left} records are missing from the aged topics")
            left -= len(records)
        return time.monotonic() - began_at


def _sessions(devices: dict[str, session_record.SessionRecord]) -> Iterator[Record]:
    """Persistent devices that connect and disconnect."""
    return itertools.cycle(
        (
            session_record.session_key(client_id),
            session_record.encode(replace(session, state=state, ended_at_ms=ended_at_ms)),
            _BY_KEY,
            [],
        )
        for state, ended_at_ms in ((session_record.CONNECTED, 0), (session_record.OFFLINE, epoch_ms()))
        for client_id, session in devices.items()
    )


def _subscriptions(devices: Sequence[str]) -> Iterator[Record]:
    """One subscription per device, rewritten as the device moves between gateways."""
    records = (
        SubscriptionRecord(client_id, f"to/{client_id}/#", node, 1, kind=DEVICE_KIND)
        for node in ("gw2", "gw3")
        for client_id in devices
    )
    return itertools.cycle(
        (
            subscription_record.encode_key(record.client_id, record.filter),
            subscription_record.encode_value(record),
            subscription_partition(record.filter, SUBSCRIPTION_PARTITIONS),
            [],
        )
        for record in records
    )


def _retained(devices: Sequence[str]) -> Iterator[Record]:
    """One retained status per device; each update supersedes the last."""
    keys = [f"status/{client_id}".encode() for client_id in devices]
    publish = PublishRecord("", _PAYLOAD, devices[0], "gw2", 1, retain=True)
    for update in range(UPDATES):
        headers = retained_record.encode_headers(retained_record.RetainedRecord(publish, 0, update, (0, 0)))
        yield from ((key, _PAYLOAD, _BY_KEY, headers) for key in keys)


def _share_states() -> Iterator[Record]:
    value = shared_record.encode_state(shared_record.DispatchState())
    return itertools.cycle(
        (shared_record.encode_state_key(number), value, number, []) for number in range(PARTITIONS)
    )


def _delayed() -> Iterator[Record]:
    """Delayed messages that were published: each has a key of its own and a tombstone."""
    headers = [
        *publish_record.encode_headers(PublishRecord("", _PAYLOAD, "timer", "gw2", 1)),
        delayed_record.due_header(epoch_ms()),
    ]
    topics = [
        (topic, partition_of(topic.encode(), PARTITIONS))
        for topic in (f"alarm/{number}" for number in range(100))
    ]
    for number, (topic, partition) in enumerate(itertools.cycle(topics)):
        key = delayed_record.encode_key(topic, f"{number:032x}")
        yield key, _PAYLOAD, partition, headers
        yield key, None, partition, []


def _removals(devices: Sequence[str]) -> Iterator[Record]:
    """APPLICATION topics that were scheduled for removal and then removed."""
    values = (removal_record.encode(epoch_ms()), None)
    return itertools.cycle(
        (f"app/{client_id}".encode(), value, _BY_KEY, []) for client_id in devices for value in values
    )


def _states() -> Iterator[Record]:
    states = (
        state_record.GatewayState(node, epoch_ms(), 5.0, "0" * 32, epoch_ms()) for node in ("gw2", "gw3")
    )
    return itertools.cycle((*state_record.encode(state), 0, []) for state in states)
