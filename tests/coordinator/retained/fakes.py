"""The real `RetainedService`, with the log, the barrier and the producer under a test's control."""

import asyncio
from types import SimpleNamespace
from unittest.mock import patch

from coordinator.retained import ordered_copies, service
from coordinator.services import Services
from sluicemq.configuration.sections.node import CoordinatorSection
from sluicemq.contracts import retained_record
from sluicemq.contracts.hooked_record import INTENT
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.ordering import DEFAULT_RULES, TopicPartitioner
from sluicemq.contracts.publish_record import PublishRecord
from sluicemq.contracts.retained_record import RetainedRecord
from sluicemq.contracts.tenant_record import TenantRecords
from sluicemq.kafka_io import Message
from sluicemq.telemetry.counters import Counters


async def settle():
    """Let chains of callbacks finish."""
    for _ in range(50):
        await asyncio.sleep(0)


class FakeAppender:
    def __init__(self):
        self.appended, self.durable, self.waiting = [], [], []
        self.room = 1 << 30

    def append(self, topic, value, key, headers, durable):
        assert key
        if not self.room:
            raise BufferError
        self.room -= 1
        self.appended.append((topic, value, headers))
        written = Message(topic, 0, len(self.appended) - 1, key, value, headers)
        self.durable.append(lambda error, _: durable(error, written))

    enqueue = append

    def when_room(self, resume):
        self.waiting.append(resume)

    def acknowledge(self):
        durable, self.durable = self.durable, []
        for record in durable:
            record(None, None)

    @property
    def values(self):
        return [value for _, value, _ in self.appended]


class FakeBarrier:
    def __init__(self, *arguments):
        self.held, self.release = [], arguments[-1]

    def enter(self, item):
        self.held.append(item)

    def open(self):
        held, self.held = self.held, []
        self.release(held)


class FakeRouter:
    """As `RoutedBarrier`. It has routed everything, unless a test lowers `end`."""

    def __init__(self):
        self.end, self.waiters = 1 << 62, []

    def has_passed(self, _log, _partition, offset):
        return offset < self.end

    def enter(self, waiter):
        self.waiters.append(waiter)

    def read_position(self, done):
        pass

    def catch_up(self):
        while self.waiters:
            self.waiters.pop(0).passed()


class FakeTail:
    def __init__(self, _reader, _topic, starts, take, _compact):
        self.positions, self.take = starts, take


class FakeCoordinator:
    def __init__(self, log=(), partitions=1):
        topics = KafkaTopics()
        self.services, self.appender, self.counters = Services(), FakeAppender(), Counters()
        self.publish_appender = self.appender
        context = SimpleNamespace(
            **vars(self),
            node="c1",
            config=CoordinatorSection(),
            tenants=TenantRecords(),
            kafka="",
            reader=None,
            topics=topics,
            partitions={topics.retained: 1},
            partitioner=TopicPartitioner(DEFAULT_RULES, partitions),
        )
        self.router = FakeRouter()
        with (
            patch.multiple(service, LogBarrier=FakeBarrier, LogTail=FakeTail),
            patch.object(ordered_copies, "RoutedBarrier", lambda *_: self.router),
        ):
            self.service = service.RetainedService(context)
        self.barrier, self.log = self.service._barrier, []
        self._take(list(log))
        self.service._updates.start()

    def retain(self, topic, offset, payload=None, **fields):
        """Append a record to the log. The payload defaults to the offset of its publish."""
        value = b"%d" % offset if payload is None else payload
        self.append(RetainedRecord(PublishRecord(topic, value, "p", **{"qos": 1} | fields), 0, offset))

    def append(self, record):
        key, value = record.topic.encode(), record.record.payload or None
        self._take(
            [Message("retained", 0, len(self.log), key, value, retained_record.encode_headers(record))]
        )

    def commit_intent(self):
        self._take([Message("retained", 0, len(self.log), INTENT, None, [])])

    def _take(self, records):
        self.log += records
        self.service._tail.take(records)
        self.service._tail.positions[0] = len(self.log)
