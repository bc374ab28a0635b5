"""The router job as a plain loop: generations that overlap, the real drain barrier, and a position in Kafka."""

import math
import threading
import time
from contextlib import closing, suppress

from routing.hooks.configuration import read_configuration
from sluicemq.contracts import subscription_record, typed_json
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.router_record import (
    CLAIMS,
    KEY,
    POSITIONS,
    REMOVALS,
    TABLE_REQUEST_KEY,
    PositionRecord,
    TableRequest,
)
from sluicemq.contracts.sharing import sharing_in
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io import KafkaException, TopicPartition
from sluicemq.kafka_io.batches import last_per_key, poll_batch
from sluicemq.kafka_io.clients import new_consumer, new_producer
from sluicemq.kafka_io.drain_barrier import DrainBarrier
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.recipient_lists import RecipientLists
from sluicemq.kafka_io.transformations import announce_transformations, create_hooked_topic
from sluicemq.kafka_io.version_check import check_version
from sluicemq.kafka_io.writing import driver_writer
from tests.simulation.hooks import Hooks
from tests.simulation.kafka.broker import broker
from tests.simulation.machine.scheduler import scheduler
from tests.simulation.routes import Plan, StaleTableError, Table, routes_in

_PLANNING = (0.2, 1.5)
"""Seconds from reading a table until its query writes."""
_OVERLAP = (0.0, 1.5)
_PROOF_SECONDS = 10.0
_REFRESH_SECONDS = 2.0
"""Between two looks at the coordinators' requests."""
_CONSUMER = {"queued.min.messages": 1_000}
_PRODUCER = {
    "enable.idempotence": False,
    "message.max.bytes": 64 << 20,
    "queue.buffering.max.kbytes": 1 << 22,
}


class Generation:
    """One query, which routes from some offsets on until it is stopped or meets a fence."""

    def __init__(self, kafka, plan, offsets):
        self.plan, self.began, self.ended = plan, threading.Event(), threading.Event()
        threading.Thread(target=self._run, args=(kafka, offsets), name="generation").start()

    def _run(self, kafka, offsets):
        time.sleep(scheduler.random.uniform(*_PLANNING))
        producer, source = new_producer(kafka, _PRODUCER), self.plan.topics.publishes
        with closing(new_consumer(kafka, _CONSUMER)) as consumer, suppress(StaleTableError):
            consumer.assign([TopicPartition(source, number, offset) for number, offset in offsets.items()])
            self.began.set()
            while not self.ended.is_set():
                batch = poll_batch(consumer, 500, 1.0)
                for record in batch.records if batch and not self.ended.is_set() else ():
                    self._write(producer, record)
                producer.poll(0)
        producer.purge()
        self.ended.set()

    def _write(self, producer, record):
        place = record.partition(), record.offset()
        for routed in self.plan.route(*place, record.key(), record.value(), record.headers()):
            if routed.topic in broker.topics:  # The real router sets a missing topic aside.
                producer.produce(routed.topic, routed.value, routed.key, headers=routed.headers)


class Router:
    """The driver. Several may run at once, as during a takeover."""

    def __init__(self, kafka, rollover_seconds, hooks_file=None):
        """It reads the hooks file only now."""
        self._hooks = hooks_file and Hooks(read_configuration(hooks_file))
        self._has_announced = False
        self._kafka, self._topics, self.rollover_seconds = kafka, KafkaTopics(), rollover_seconds
        self._offsets, self._ranges = Offsets(kafka, committed=False), RangeReader(kafka)
        self._sharing = None
        self._subscriptions, self._read_to = {}, {}
        self._current = None

    def run(self, ready):
        while True:
            with suppress(KafkaException, KafkaNotReadyError):
                self._sharing = self._sharing or sharing_in(check_version(self._kafka, self._topics).settings)
                self._announce()
                self._current = self._start(self._stored_position())
                ready()
                while self._await_rollover():
                    with suppress(KafkaException):
                        self._roll_over()
            time.sleep(1.0)

    def store_position(self):
        """Returns it, or None if there is no proof."""
        current = self._current
        with closing(DrainBarrier(self._kafka, self._topics, current.ended.is_set)) as barrier:
            proven = barrier.passed(current.plan.generation, _PROOF_SECONDS)
        if proven is not None:
            offsets = {str(number): at for number, at in proven.items()}
            versions = tuple(current.plan.table.versions)
            position = PositionRecord(current.plan.generation, offsets, table_versions=versions)
            self._append(POSITIONS, typed_json.dump(position))
        return proven

    def _await_rollover(self):
        """False if the generation ends first."""
        left = self.rollover_seconds or math.inf
        while not self._current.ended.wait(min(left, _REFRESH_SECONDS)):
            left -= _REFRESH_SECONDS
            if left <= 0 or self._is_table_requested():
                return True
        return False

    def _is_table_requested(self):
        """It looks into the broker first, so that seeds without requests pay nothing."""
        entries = broker.partition(self._topics.router, REMOVALS).committed()
        if not (requests := [entry.value for entry in entries if entry.key == TABLE_REQUEST_KEY]):
            return False
        table = dict(enumerate(self._current.plan.table.versions))
        with suppress(KafkaException):
            ends = self._offsets.ends(self._topics.subscriptions)
            return typed_json.load(TableRequest, requests[-1], "a request").is_open(table, ends)
        return False

    def _announce(self):
        if self._hooks and not self._has_announced:
            create_hooked_topic(self._kafka, self._topics)
            announce_transformations(self._kafka, self._topics, self._hooks.digest)
            self._has_announced = True

    def _roll_over(self):
        current = self._current
        if (proven := self.store_position()) is None:
            return
        if list(self._offsets.ends(self._topics.subscriptions).values()) != list(current.plan.table.versions):
            self._current = self._start(proven)
            self._current.began.wait()
            time.sleep(scheduler.random.uniform(*_OVERLAP))
            current.ended.set()

    def _start(self, offsets):
        number = self._append(CLAIMS, b"") + 1
        fences_from = self._offsets.ends(self._topics.publishes)  # before the table, or it could miss a fence
        plan = Plan(self._read_table(), self._topics, number, fences_from, self._hooks)
        return Generation(self._kafka, plan, dict.fromkeys(fences_from, 0) | (offsets or {}))

    def _read_table(self):
        topic, routes = self._topics.subscriptions, []
        lists = RecipientLists(self._offsets.partition_count(self._topics.persisted), self._sharing)
        ends = self._offsets.ends(topic)
        for number, end in ends.items():
            subscriptions = self._subscriptions.setdefault(number, {})
            for record in last_per_key(
                self._ranges.batches(topic, number, self._read_to.get(number, 0), end)
            ):
                subscriptions.pop(record.key(), None)
                with suppress(RecordError):
                    if record.value() is not None:
                        subscriptions[record.key()] = subscription_record.decode(record.key(), record.value())
            self._read_to[number] = end
            routes += routes_in(subscriptions.values(), lists)
        return Table(routes, list(ends.values()))

    def _stored_position(self):
        end = self._offsets.end(self._topics.router, POSITIONS)
        last = self._ranges.first(self._topics.router, POSITIONS, max(end - 1, 0), end)
        return None if last is None else position_in(last.value())

    def _append(self, partition, value):
        _, offset = driver_writer(self._kafka).write(self._topics.router, KEY, value, partition=partition)
        return offset


def position_in(value):
    """By source partition, the offset before which everything is routed."""
    position = typed_json.load(PositionRecord, value, "the position")
    return {int(number): offset for number, offset in position.offsets.items()}
