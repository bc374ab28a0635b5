"""The appender's batches, and a full queue, a rejected record and a fatal error."""

import asyncio
import json
import time
from contextlib import closing
from unittest.mock import Mock

import pytest
from confluent_kafka import Producer

from sluicemq.kafka_io import KafkaConnection, KafkaError, clients
from sluicemq.kafka_io.appender import Appender
from tests.live.peers import eventually
from tests.sluicemq.kafka_io.mock_cluster import MockCluster


@pytest.fixture
def brokers():
    with closing(MockCluster()) as cluster:
        cluster.create("t")
        yield cluster


def send(append, value):
    report = asyncio.get_running_loop().create_future()
    append("t", value, b"k", [], lambda error, record: report.set_result(error or record.offset()))
    return report


@pytest.fixture
def calls(monkeypatch):
    """The names of the producer's calls that serve reports."""
    made = []

    class Watched(Producer):
        def poll(self, seconds):
            made.append("poll")
            return super().poll(seconds)

        def flush(self, seconds):
            made.append("flush")
            return super().flush(seconds)

    monkeypatch.setattr(clients, "Producer", Watched)
    return made


@pytest.mark.integration
async def test_the_records_of_one_loop_iteration_share_a_request(brokers, monkeypatch):
    monkeypatch.setattr(
        "sluicemq.kafka_io.appender._LINGER_MS", 600_000, raising=False
    )  # outlasts a busy machine
    batches = []

    def count(statistics):
        batches.extend(topic["batchcnt"] for topic in json.loads(statistics)["topics"].values())

    appender = Appender(brokers.bootstrap, overrides={"stats_cb": count, "statistics.interval.ms": 20})
    for records in (1, 4):  # the first one waits for the connection
        for _ in range(records):
            send(appender.append, b"x")
            time.sleep(0.01)  # noqa: ASYNC251 - time enough to send it alone
        assert appender.flush(60) == 0
    await eventually(
        lambda: appender._producer.poll(0) >= 0 and sum(batch["sum"] for batch in batches) == 5, "statistics"
    )
    assert sum(batch["cnt"] for batch in batches) == 2
    appender.close(0)


@pytest.mark.integration
@pytest.mark.parametrize("records", [3, 1_000])
async def test_only_new_records_make_the_loop_wait(brokers, calls, monkeypatch, records):
    monkeypatch.setitem(clients._PRODUCER, "queue.buffering.max.messages", 2)  # the others are retried
    brokers.slow_down(600_000)
    appender = Appender(brokers.bootstrap)
    for _ in range(records):
        send(appender.enqueue, b"x")
    await eventually(lambda: calls.count("poll") > 10, "polls")
    assert calls.count("flush") == 1
    appender.close(0)


@pytest.mark.integration
@pytest.mark.parametrize("records", [20, 2_500])
async def test_on_a_long_link_records_wait_outside_a_producer_that_cannot_send_them(brokers, records):
    """Inside it, they would make its thread spin."""
    appender = Appender(brokers.bootstrap, has_one_partition=True)
    assert await send(appender.enqueue, b"first") == 0
    appender._round_trip = Mock(seconds=0.08, request_seconds=10, limit=lambda seconds: seconds)
    brokers.slow_down(300)
    reports = [send(appender.enqueue, b"x") for _ in range(5)]
    while len(appender._producer) < 5:  # noqa: ASYNC110 - the next iterations hand them over
        await asyncio.sleep(0)
    reports += [send(appender.enqueue, b"y") for _ in range(records)]
    assert (len(appender._overflow), appender.pending) == (records % 1_000, 5 + records)
    assert await asyncio.gather(*reports) == list(range(1, 6 + records))
    last = send(appender.enqueue, b"z")
    appender.close()
    assert last.result() == 6 + records


async def test_records_keep_their_order_through_a_full_queue(brokers, monkeypatch):
    monkeypatch.setitem(clients._PRODUCER, "queue.buffering.max.kbytes", 1)
    appender = Appender(brokers.bootstrap)
    # The short records would fit into the queue ahead of the long ones.
    reports = [send(appender.enqueue, b"x" * size) for size in (600, 600, 1, 600, 1)]
    with pytest.raises(BufferError):
        send(appender.append, b"")
    room = asyncio.Event()
    appender.when_room(room.set)
    assert appender.flush(60) == 0
    assert await asyncio.gather(*reports) == [0, 1, 2, 3, 4]
    assert room.is_set()


@pytest.mark.integration
async def test_an_oversize_record_is_reported_and_blocks_no_other(brokers):
    appender = Appender(brokers.bootstrap)
    error, offset = await asyncio.gather(
        send(appender.enqueue, b"x" * (8 << 20)), send(appender.enqueue, b"x")
    )
    assert (error.code(), offset) == (KafkaError.MSG_SIZE_TOO_LARGE, 0)


async def test_a_fatal_error_is_not_reported_as_the_rejection_of_records(brokers):
    fatal = asyncio.get_running_loop().create_future()
    appender = Appender(brokers.bootstrap, fatal.set_result)
    assert await send(appender.append, b"x") == 0
    brokers.fail_next_produce(KafkaError.OUT_OF_ORDER_SEQUENCE_NUMBER)  # as from a truncated log
    reports = [send(appender.enqueue, b"x") for _ in range(3)]
    assert "sequence" in str(await asyncio.wait_for(fatal, 60))
    with pytest.raises(BufferError):
        send(appender.append, b"x")
    reports.append(send(appender.enqueue, b"x"))
    assert appender.flush(60) > 0
    assert not any(report.done() for report in reports)


@pytest.mark.integration
async def test_a_callback_that_raises_on_a_rejection_is_fatal(brokers):
    fatal = asyncio.get_running_loop().create_future()
    Appender(brokers.bootstrap, fatal.set_result).enqueue("t", bytes(3 << 20), b"k", [], lambda *_: 1 / 0)
    assert isinstance(await asyncio.wait_for(fatal, 10), ZeroDivisionError)


async def test_connection_errors_do_not_end_a_stall():
    async with await asyncio.start_server(lambda _, writer: writer.close(), "127.0.0.1", 0) as server:
        errors = asyncio.Queue()
        appender = Appender(
            f"127.0.0.1:{server.sockets[0].getsockname()[1]}", overrides={"error_cb": errors.put_nowait}
        )
        appender.append("t", b"", b"", [], lambda *_: None)
        loop = asyncio.get_running_loop()
        appended_at = loop.time()
        await errors.get()
        assert loop.time() - appended_at <= appender.stalled_for
        appender.close(0)


@pytest.mark.integration
async def test_a_producer_that_alone_reaches_no_broker_is_fatal(brokers, monkeypatch):
    monkeypatch.setattr(
        "sluicemq.kafka_io.connection_watch.CONNECT_ROUND_TRIPS", 0
    )  # a busy machine extends no limit
    for name in ("_QUIET", "_RECHECK", "_CONNECT"):
        monkeypatch.setattr(f"sluicemq.kafka_io.connection_watch.{name}", 0.05)
    failed = asyncio.get_running_loop().create_future()
    kafka = KafkaConnection(brokers.bootstrap, timeout_ms=1_000)
    appender = Appender(kafka, failed.set_result, overrides={"bootstrap.servers": "127.0.0.1:1"})
    appender.append("t", b"", b"", [], lambda *_: None)
    assert "lost its connections" in str(await asyncio.wait_for(failed, 60))
    # If the brokers stopped first, its last lookup would log their failure seconds later, in another test.
    await asyncio.wrap_future(appender._watch._lookup)
    appender.close(0)
