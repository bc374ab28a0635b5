"""The clients of `test_contract.py`. They have the nodes' settings, and know nothing of the model."""

import time

import pytest
from confluent_kafka import IsolationLevel, KafkaError, KafkaException, TopicPartition
from confluent_kafka.admin import NewTopic, OffsetSpec

from sluicemq.kafka_io.clients import (
    READER_SETTINGS,
    group_settings,
    new_admin,
    new_consumer,
    new_producer,
    new_transactional_producer,
)

TIMEOUT = 60.0
"""Seconds. Only a failing test reaches it."""
_QUICK_FETCHES = {"fetch.wait.max.ms": 20}


class Clients:
    """Makes one test's topics and clients."""

    def __init__(self, kafka, unique):
        self._kafka, self._unique, self._consumers = kafka, unique, []
        self.admin = new_admin(kafka)
        self._observer = self.consumer()

    def close(self):
        for consumer in self._consumers:
            consumer.close()

    def topic(self, name=None, partitions=1, settings=None):
        name = name or self._unique("contract")
        self.admin.create_topics([NewTopic(name, partitions, 1, config=settings or {})])[name].result()
        poll_until(lambda: self._has_leaders(name, partitions))
        return name

    def producer(self, settings=None):
        return new_producer(self._kafka, settings)

    def fill(self, topic, *values):
        """An idempotent producer would take a second to get its id."""
        producer = self.producer({"enable.idempotence": False, "max.in.flight": 1})
        assert write(producer, topic, *values) == [None] * len(values)

    def transactional(self, id=None, settings=None):
        id = id or self._unique("transactional")
        producer = new_transactional_producer(self._kafka, id, settings)
        producer.init_transactions(TIMEOUT)
        return producer

    def consumer(self, settings=None):
        self._consumers.append(new_consumer(self._kafka, _QUICK_FETCHES | (settings or {})))
        return self._consumers[-1]

    def reader(self, topic, settings=None, offset=0):
        """A consumer of the first partition, which reports its end."""
        consumer = self.consumer(READER_SETTINGS | (settings or {}))
        consumer.assign([TopicPartition(topic, 0, offset)])
        return consumer

    def offset(self, topic, which, isolation=IsolationLevel.READ_COMMITTED):
        [future] = self.admin.list_offsets(
            {TopicPartition(topic, 0): which}, isolation_level=isolation
        ).values()
        return future.result().offset

    def await_stable_end(self, topic, end):
        """Markers follow the answer to a commit."""
        poll_until(lambda: self.offset(topic, OffsetSpec.latest()) == end)

    def delete_before(self, topic, offset):
        [future] = self.admin.delete_records([TopicPartition(topic, 0, offset)]).values()
        future.result()

    def _has_leaders(self, topic, partitions):
        try:
            for number in range(partitions):
                self._observer.get_watermark_offsets(TopicPartition(topic, number), TIMEOUT)
        except KafkaException:
            return False
        return True


class Member:
    """A consumer in the group that is named after its topic."""

    def __init__(self, clients, topic, name, events=None, *, is_static=False, session_timeout=TIMEOUT):
        self.name, self.owned = name, set()
        self.events = [] if events is None else events
        """(name, callback, partitions) for each callback that had partitions."""
        timeout_ms = int(session_timeout * 1_000)
        settings = group_settings(topic, name, timeout_ms)
        settings |= {"heartbeat.interval.ms": 100, "max.poll.interval.ms": timeout_ms}
        self.consumer = clients.consumer(settings | ({"group.instance.id": name} if is_static else {}))
        self.consumer.subscribe(
            [topic],
            on_assign=self._assigned,
            on_revoke=lambda _, places: self._removed("revoke", places),
            on_lost=lambda _, places: self._removed("lost", places),
        )

    def _assigned(self, consumer, places):
        consumer.incremental_assign([TopicPartition(place.topic, place.partition, 0) for place in places])
        self.owned = self.owned | self._note("assign", places)

    def _removed(self, callback, places):
        self.owned = self.owned - self._note(callback, places)

    def _note(self, callback, places):
        numbers = {place.partition for place in places}
        if numbers:
            self.events.append((self.name, callback, numbers))
        return numbers


def write(producer, topic, *values):
    """The error code of each record, or None."""
    codes = []
    for value in values:
        producer.produce(topic, value, on_delivery=lambda error, _: codes.append(error and error.code()))
    assert producer.flush(TIMEOUT) == 0
    return codes


def read(consumer):
    """The values by offset, up to the next report of the end."""
    values = {}
    while (message := consumer.poll(TIMEOUT)).error() is None:
        values[message.offset()] = message.value()
    assert message.error().code() == KafkaError._PARTITION_EOF
    return values


def poll_until(condition, *consumers):
    deadline = time.monotonic() + TIMEOUT
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)
        for consumer in consumers:
            consumer.poll(0)


def error_of(call, *arguments, **options):
    with pytest.raises(KafkaException) as raised:
        call(*arguments, **options)
    return raised.value.args[0]
