"""Cancellations against due times, crashes and compaction: the real scheduler and view, with a list for Kafka."""

from contextlib import suppress
from types import SimpleNamespace
from unittest.mock import patch

from confluent_kafka import Message
from hypothesis import given, settings
from hypothesis import strategies as st

from admin.clients.delayed import DelayedMessages, Outcome
from coordinator.delayed import scheduler
from sluicemq.contracts.delayed_record import due_header, encode_cancellation, encode_key
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_io.batches import last_per_key
from sluicemq.kafka_io.groups.role import GroupBatch
from sluicemq.telemetry.counters import Counters
from tests.seeds import examples

TOPICS = KafkaTopics()
KEYS = [encode_key("t", str(number)) for number in range(6)]


class CrashError(Exception):
    """The scheduler does not learn its transaction's outcome."""


class Simulation:
    """One partition. It also stands in for the scheduler's reader and publisher."""

    def __init__(self):
        self.log, self.published, self.view = [], [], DelayedMessages()
        self.now_ms = 0
        self.is_searching = False
        self.in_time = set()
        """Keys whose request the scheduler could see before it published them."""
        for number, key in enumerate(KEYS):
            self.append(key, key, [due_header(1_000 * (1 + number // 3))])
        context = SimpleNamespace(
            node="gw1",
            topics=TOPICS,
            counters=Counters(),
            kafka=None,
            member="m",
            session_timeout_ms=1,
            is_cut_off=lambda: False,
        )
        worker = SimpleNamespace(stopping=SimpleNamespace(is_set=bool))
        with patch.multiple(scheduler, GroupWorker=lambda *_: worker, RangeReader=lambda *_, **__: self):
            self.scheduler = scheduler.Scheduler(context, lambda _: self)
        self.take_over(is_compacted=False)

    def append(self, key, value, headers=()):
        offset = self.log[-1].offset() + 1 if self.log else 0
        self.log.append(Message(partition=0, offset=offset, key=key, value=value, headers=list(headers)))
        self.view.take(0, key, value, headers)

    def batches(self, *_):
        return (self.log[first : first + 4] for first in range(0, len(self.log), 4))

    def at(self, _topic, _partition, offsets):
        return {record.offset(): record for record in self.log if record.offset() in offsets}

    def undecided(self, _messages):
        return {"t"} if self.is_searching else set()

    def prepare(self, messages):
        return [message.payload for message in messages]

    def write(self, _transaction, ready):
        self.published += ready

    # steps

    def cancel(self, keys):
        for key in keys:
            self.append(encode_cancellation(key), None)

    def search(self, is_searching):
        self.is_searching = is_searching

    def wait(self, seconds):
        self.now_ms += seconds * 1_000

    def take_over(self, is_compacted):
        if is_compacted:
            self.log = last_per_key([self.log])
        ends = {TOPICS.delayed: self.log[-1].offset() + 1}
        self.state = self.scheduler.load(SimpleNamespace(partition=0, ends=ends, reader=self))

    def poll(self, count, crash):
        def produce(_topic, value, key, headers, _partition):
            self.append(key, value, headers)

        def commit(_offsets, write, _changed):
            if crash != "before the commit":
                write(SimpleNamespace(produce=produce, flush=lambda: None))
            if crash:
                self.take_over(is_compacted=False)
                raise CrashError

        records = [record for record in self.log if record.offset() >= self.state.next_offset][:count]
        seen = {record.key() for record in self.log if record.offset() < self.state.next_offset}
        seen |= {record.key() for record in records}
        self.in_time |= {key for key in KEYS if encode_cancellation(key) in seen} - set(self.published)
        with patch.multiple(scheduler, epoch_ms=lambda: self.now_ms, _BATCH_MESSAGES=2), suppress(CrashError):
            self.scheduler.process(GroupBatch({0: self.state}, {0: records}, commit))


STEPS = st.one_of(
    st.tuples(st.just("cancel"), st.lists(st.sampled_from(KEYS), min_size=1, max_size=6)),
    st.tuples(st.just("wait"), st.integers(1, 2)),
    st.tuples(st.just("search"), st.booleans()),
    st.tuples(st.just("take_over"), st.booleans()),
    st.tuples(st.just("poll"), st.integers(0, 5), st.sampled_from([None, "before the commit", "after it"])),
)


@settings(max_examples=examples(150))
@given(st.lists(STEPS, min_size=8, max_size=25))
def test_a_message_is_either_cancelled_or_published_once_and_reported_so(steps):
    simulation, reported = Simulation(), set()
    for name, *arguments in steps + [("search", False), ("wait", 1), ("poll", 1_000, None)] * 8:
        getattr(simulation, name)(*arguments)
        reported |= {(key, found) for key in KEYS if isinstance(found := simulation.view.get(key), Outcome)}

    cancelled = simulation.in_time
    assert sorted(simulation.published) == [key for key in KEYS if key not in cancelled]
    assert reported == {(key, Outcome.CANCELLED if key in cancelled else Outcome.PUBLISHED) for key in KEYS}


def test_properties_count_towards_the_bytes_of_a_transaction():
    simulation = Simulation()
    for number in range(20):
        simulation.append(
            encode_key("large", str(number)), b"", [("correlation-data", bytes(1 << 20)), due_header(0)]
        )
    simulation.take_over(is_compacted=False)
    assert 0 < len(simulation.state.timers.take_due(0, 500, 8 << 20)) <= 8
