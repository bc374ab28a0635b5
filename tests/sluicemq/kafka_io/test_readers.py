"""Offset queries, range reads, the continuous reader and the tail, on mock brokers."""

import asyncio
import queue
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest

from bench.relay import KafkaRelay
from sluicemq.kafka_config.errors import KafkaNotReadyError, OffsetsRewoundError
from sluicemq.kafka_io import Consumer, KafkaConnection, KafkaError, KafkaException, TopicPartition
from sluicemq.kafka_io.clients import new_consumer
from sluicemq.kafka_io.offsets import Offsets, first_ends
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.reader import Change, LogReader
from sluicemq.kafka_io.shared_reader import STATE_SETTINGS, SharedReader
from sluicemq.kafka_io.tail import LogTail
from tests.sluicemq.kafka_io.mock_cluster import MockCluster

pytestmark = pytest.mark.integration

TIMEOUT = 60


@pytest.fixture
def brokers():
    with closing(MockCluster()) as cluster:
        cluster.create("t", 2)
        cluster.write("t", [(b"a", b"0"), (b"b", b"1"), (b"a", b"2"), (b"c", b"3"), (b"b", None)])
        yield cluster


@pytest.fixture
def thread_errors(monkeypatch):
    errors = queue.SimpleQueue()
    monkeypatch.setattr(threading, "excepthook", lambda hooked: errors.put(hooked.exc_value))
    return errors


def offsets_of(records):
    return [record.offset() for record in records]


def test_offset_queries(brokers):
    offsets = Offsets(brokers.bootstrap)
    assert offsets.topics() == {"t": 2}
    assert offsets.starts("t") == {0: 0, 1: 0}
    assert offsets.ends("t") == offsets.at_time("t", 1 << 60) == {0: 5, 1: 0}
    assert offsets.ends_of([]) == {}


def test_a_topic_that_was_unknown_is_found_by_the_same_client(brokers):
    brokers.fail_topic("t", KafkaError.UNKNOWN_TOPIC_OR_PART)

    def appear():
        brokers.fail_topic("t", 0)
        return False

    offsets = Offsets(brokers.bootstrap, timeout=TIMEOUT, is_cancelled=appear)
    assert offsets.end("t") == 5


def test_a_starting_component_does_not_wait_for_a_leader_forever(brokers, monkeypatch):
    monkeypatch.setattr("sluicemq.kafka_io.offsets.START_SECONDS", 0.2)
    brokers.elect("t", -1)
    with pytest.raises(KafkaNotReadyError, match="end offsets of t"):
        first_ends(brokers.bootstrap, "t", 2)


def test_a_denied_topic_is_not_retried(brokers):
    brokers.fail_topic("t", KafkaError.TOPIC_AUTHORIZATION_FAILED)
    offsets = Offsets(brokers.bootstrap, timeout=1e9)
    with pytest.raises(KafkaException, match="AUTHORIZ"):
        offsets.end("t")


def test_range_reads(brokers):
    ranges = RangeReader(brokers.bootstrap)
    assert offsets_of(ranges.records("t", 0, 1, 3)) == [1, 2]
    assert offsets_of(ranges.latest("t", 0, 0, 5)) == [2, 3, 4]
    assert ranges.first("t", 0, 3, 5).value() == b"3"
    assert ranges.first("t", 0, 5, 5) is None
    assert list(ranges.at("t", 0, [4, 0])) == [0, 4]


@pytest.mark.parametrize(
    ("options", "cause"), [({"timeout": 0.3}, "stalled"), ({"is_cancelled": lambda: True}, "cancelled")]
)
def test_an_incomplete_range_raises(brokers, options, cause):
    ranges = RangeReader(brokers.bootstrap, **options)
    with pytest.raises(KafkaException, match=cause):
        ranges.latest("t", 0, 0, 6)


def test_concurrent_reads_do_not_steal_from_each_other(brokers):
    ranges = RangeReader(brokers.bootstrap)
    old, new = ranges.records("t", 0, 0, 5), ranges.records("t", 0, 1, 5)
    assert offsets_of([next(old), next(new)]) == [0, 1]
    assert offsets_of(old) == [1, 2, 3, 4]
    assert offsets_of(new) == [2, 3, 4]


@pytest.mark.system
@pytest.mark.parametrize("fault", [MockCluster.kill, MockCluster.freeze])
def test_all_clients_follow_a_new_leader(brokers, fault):
    kafka = KafkaConnection(brokers.bootstrap, timeout_ms=2_000)
    seen, retried = queue.SimpleQueue(), threading.Event()
    reader = LogReader(kafka, "t", lambda batch: [seen.put(record.offset()) for record in batch.records])
    reader.start([TopicPartition("t", 0, 4)])
    offsets = Offsets(kafka, timeout=TIMEOUT, is_cancelled=retried.set)
    ranges = RangeReader(kafka, timeout=TIMEOUT)
    with ThreadPoolExecutor() as pool:
        assert (seen.get(timeout=TIMEOUT), offsets.end("t"), len(ranges.latest("t", 0, 0, 5))) == (4, 5, 3)
        fault(brokers, 1)
        end, latest = pool.submit(offsets.end, "t"), pool.submit(ranges.latest, "t", 0, 0, 6)
        assert retried.wait(TIMEOUT)
        brokers.elect("t", 2)
        assert end.result() == 5
        brokers.write("t", [(b"a", b"5")])
        assert offsets_of(latest.result()) == [3, 4, 5]
        assert seen.get(timeout=TIMEOUT) == 5
    reader.stop()


def test_a_reader_that_has_lost_every_broker_continues_on_a_new_consumer(brokers, monkeypatch):
    for name in ("_QUIET", "_RECHECK", "_CONNECT"):
        monkeypatch.setattr(f"sluicemq.kafka_io.connection_watch.{name}", 0.05)
    seen, relay = queue.SimpleQueue(), KafkaRelay(brokers.bootstrap.split(",")[0])
    addresses = iter([relay.bootstrap])  # only the first consumer depends on the relay

    def consumer(kafka, *arguments, **options):
        return new_consumer(next(addresses, kafka), *arguments, **options)

    monkeypatch.setattr("sluicemq.kafka_io.reader.new_consumer", consumer)
    reader = LogReader(
        brokers.bootstrap, "t", lambda batch: [seen.put(record.value()) for record in batch.records]
    )
    reader.change(Change.ADD, TopicPartition("t", 1, 0))
    reader.change(Change.PAUSE, TopicPartition("t", 1))
    with relay:
        reader.start([TopicPartition("t", 0, 3)])
        assert [seen.get(timeout=TIMEOUT) for _ in range(2)] == [b"3", None]
        for broker in (2, 3):
            brokers.kill(broker)
    brokers.write("t", [(b"a", b"paused")], 1, via=1)
    brokers.write("t", [(b"a", b"5")], via=1)
    assert seen.get(timeout=TIMEOUT) == b"5"
    reader.change(Change.RESUME, TopicPartition("t", 1))
    assert seen.get(timeout=TIMEOUT) == b"paused"
    reader.stop()


def test_a_partition_that_is_never_fetched_is_read_by_a_new_consumer_without_repeats(brokers, monkeypatch):
    class Ignoring(Consumer):
        def incremental_assign(self, partitions):
            super().incremental_assign([partition for partition in partitions if partition.partition == 0])

    monkeypatch.setattr("sluicemq.kafka_io.reader._FIRST_FETCH", 0.3)
    brokers.write("t", [(b"a", b"late")], 1)
    seen = queue.SimpleQueue()
    reader = LogReader(
        brokers.bootstrap,
        "t",
        lambda batch: [seen.put(record.value()) for record in batch.records],
        with_ends=True,
    )
    with monkeypatch.context() as patch:
        patch.setattr("sluicemq.kafka_io.clients.Consumer", Ignoring)
        reader.start([TopicPartition("t", 0, 3)])
        assert [seen.get(timeout=TIMEOUT) for _ in range(2)] == [b"3", None]
    reader.change(Change.ADD, TopicPartition("t", 1, 0))
    assert seen.get(timeout=TIMEOUT) == b"late"
    brokers.write("t", [(b"a", b"5")])
    assert seen.get(timeout=TIMEOUT) == b"5"
    reader.stop()


@pytest.mark.parametrize("in_loop", [False, True])
async def test_a_failing_callback_ends_the_reader_loudly(brokers, thread_errors, in_loop):
    reader = LogReader(
        brokers.bootstrap, "t", lambda _: 1 / 0, loop=asyncio.get_running_loop() if in_loop else None
    )
    reader.start([TopicPartition("t", 0, 0)])
    assert await asyncio.to_thread(thread_errors.get, timeout=TIMEOUT) is reader.failure
    assert isinstance(reader.failure, ZeroDivisionError)
    reader.stop()


async def test_a_tail_loads_compacted_and_then_follows_every_record(brokers):
    taken, reached = [], asyncio.Event()
    tail = LogTail(SharedReader(brokers.bootstrap, "state", STATE_SETTINGS), "t", {0: 0, 1: 0}, taken.extend)
    await tail.load()
    assert tail.positions == {0: 5, 1: 0}
    brokers.write("t", [(b"a", b"5"), (b"a", b"6")])
    tail.when_reached({0: 7, 1: 0}, reached.set)
    tail.start()
    await asyncio.wait_for(reached.wait(), TIMEOUT)
    tail.stop()
    assert offsets_of(taken) == [2, 3, 4, 5, 6]


async def test_a_shared_reader_passes_each_topic_to_its_follower_until_the_last_has_stopped(brokers):
    brokers.create("later")
    reader, seen = SharedReader(brokers.bootstrap, "state"), asyncio.Queue()

    def follow(topic, start):
        reader.follow(topic, {0: start}, lambda batch: seen.put_nowait((topic, offsets_of(batch.records))))

    follow("t", 4)
    assert await asyncio.wait_for(seen.get(), TIMEOUT) == ("t", [4])
    follow("later", 0)
    reader.unfollow("t")
    brokers.write("t", [(b"a", b"5")])
    brokers.write("later", [(b"a", b"0")])
    assert await asyncio.wait_for(seen.get(), TIMEOUT) == ("later", [0])
    await asyncio.to_thread(reader.unfollow, "later")
    assert seen.empty()


async def test_loading_in_windows_skips_nothing(brokers, monkeypatch):
    monkeypatch.setattr("sluicemq.kafka_io.tail._WINDOW", 2)
    monkeypatch.setattr("sluicemq.kafka_io.ranges._BATCH", 2)
    taken = []
    await LogTail(
        SharedReader(brokers.bootstrap, "state", STATE_SETTINGS), "t", {0: 0, 1: 0}, taken.extend
    ).load()
    assert {record.key(): record.value() for record in taken} == {b"a": b"2", b"b": None, b"c": b"3"}


async def test_a_load_lets_the_event_loop_run_between_slices(brokers, monkeypatch):
    monkeypatch.setattr("sluicemq.kafka_io.tail._SLICE", 2)
    events = []

    def take(records):
        events.append(offsets_of(records))
        asyncio.get_running_loop().call_soon(events.append, "other work")

    await LogTail(SharedReader(brokers.bootstrap, "state", STATE_SETTINGS), "t", {0: 0, 1: 0}, take).load()
    assert events == [[2, 3], "other work", [4], "other work"]


async def test_a_tail_beyond_the_end_of_its_log_fails(brokers, thread_errors):
    tail = LogTail(
        SharedReader(brokers.bootstrap, "state", STATE_SETTINGS), "t", {0: 9, 1: 0}, lambda _: None
    )
    tail.start()
    assert isinstance(await asyncio.to_thread(thread_errors.get, timeout=TIMEOUT), OffsetsRewoundError)
    tail.stop()
