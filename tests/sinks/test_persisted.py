"""The session sink on a real Kafka and real stores, including failures."""

import random
import threading
from collections.abc import Iterator
from contextlib import closing
from unittest.mock import Mock

import pytest
import redis
from pyspark.sql import SparkSession

from admin.kafka_topics import topic_administration
from sinks.batches import run_on_workers
from sinks.errors import StoreAheadError
from sinks.log import read_log
from sinks.metrics import QueryCheck
from sinks.persisted.destination import PersistedDestination
from sinks.persisted.store import StoreSettings
from sluicemq.contracts.kafka_topics import KafkaTopic
from sluicemq.contracts.persisted_record import clients_of
from sluicemq.contracts.sharing import Sharing
from sluicemq.kafka_io.recipient_lists import RecipientLists
from sluicemq.kafka_io.topics import delete_records
from sluicemq.stores import Limits, Store
from tests.sinks.log import Log
from tests.sinks.running import empty, running_sink, store_all, stored, wait_for_end
from tests.sluicemq.stores.rows import message, write
from tests.sluicemq.stores.servers import StoreServer, eventually, running

pytestmark = pytest.mark.integration
long_on_sqlite = pytest.mark.parametrize(
    "server", ["redis", pytest.param("sqlite", marks=pytest.mark.long)], indirect=True
)


@pytest.fixture
def store(settings: StoreSettings) -> Iterator[Store]:
    """The test's own view of the store."""
    with closing(settings.open()) as store:
        yield store


def test_only_unacknowledged_messages_are_stored(
    spark: SparkSession, log: Log, settings: StoreSettings, store: Store
) -> None:
    online, offline, halfway = (
        log.messages("online", 5),
        log.messages("offline", 5),
        log.messages("halfway", 5),
    )
    log.acked("online", *online)
    log.received("halfway", halfway[0], halfway[1])
    log.acked("halfway", halfway[0])
    supervisor = store_all(spark, log, settings)
    assert stored(log, store) == log.queued()
    assert log.queued() == {
        "online": ([], set()),
        "offline": (offline, set()),
        "halfway": (halfway[2:], {halfway[1]}),
    }
    counters = supervisor.progress.total
    assert (counters.records, counters.messages, counters.stored) == (18, 15, 8)
    backlog = store.backlog(log.partition_of("offline"), "offline")
    assert [message.value for message in backlog.messages] == [b"%d" % number for number in range(5)]
    assert ("client-id", b"publisher") in backlog.messages[0].headers
    # What was stored by one batch is acknowledged in another.
    log.acked("offline", offline[0], offline[3])
    log.acked("halfway", halfway[1])
    store_all(spark, log, settings)
    assert stored(log, store) == log.queued()


@long_on_sqlite
def test_the_limit_drops_the_oldest(
    spark: SparkSession, log: Log, settings: StoreSettings, store: Store
) -> None:
    offsets = log.messages("c", 30)
    limited = StoreSettings(settings.url, settings.prefix, Limits(messages=20))
    store_all(spark, log, limited)
    assert store.backlog(log.partition_of("c"), "c").overflow.unsettled == 10
    assert stored(log, store) == {"c": (offsets[10:], set())}


@long_on_sqlite
def test_random_traffic_across_sink_restarts(
    spark: SparkSession, log: Log, settings: StoreSettings, store: Store
) -> None:
    done = threading.Event()

    def write() -> None:
        chance = random.Random(4)
        pending: dict[str, list[int]] = {f"c{number}": [] for number in range(6)}
        for number in range(1200):
            client = chance.choice(list(pending))
            match chance.random():
                case low if low < 0.6:
                    source = (chance.randrange(2), number if low < 0.5 else max(0, number - 5))
                    pending[client].append(log.message(client, b"x", source))
                case low if low < 0.8 and pending[client]:
                    log.acked(client, pending[client].pop(chance.randrange(len(pending[client]))))
                case low if low < 0.95 and pending[client]:
                    log.received(client, chance.choice(pending[client]))
                case low if low > 0.99:
                    log.cleared(client)
        done.set()

    writer = threading.Thread(target=write, daemon=True)
    writer.start()
    while not done.wait(0.01):
        with running_sink(spark, log, settings) as sink:
            assert sink.started.wait(120)
            done.wait(1)
    writer.join()
    with running_sink(spark, log, settings):
        wait_for_end(log, store)
    assert stored(log, store) == log.queued()


@long_on_sqlite
def test_the_sink_waits_for_an_unavailable_store(
    spark: SparkSession, log: Log, settings: StoreSettings, server: StoreServer
) -> None:
    with running_sink(spark, log, settings) as sink:
        assert sink.started.wait(120)
        log.messages("c", 10)
        with closing(settings.open()) as store:
            wait_for_end(log, store)
        server.stop()
        log.acked("c", *log.messages("c", 10))
        log.messages("d", 5)
        server.start()
        with closing(settings.open()) as store:
            wait_for_end(log, store)
            assert stored(log, store) == log.queued()
        assert not sink.errors


@long_on_sqlite
def test_an_emptied_store_is_rebuilt_from_the_log(
    spark: SparkSession, log: Log, settings: StoreSettings
) -> None:
    with running_sink(spark, log, settings) as sink:
        log.acked("c", *log.messages("c", 10)[:4])
        with closing(settings.open()) as store:
            wait_for_end(log, store)
        empty(settings)
        with closing(settings.open()) as store:
            wait_for_end(log, store)  # Though nothing is written any more.
            assert stored(log, store) == log.queued()
            empty(settings)
        log.messages("c", 3)
        with closing(settings.open()) as store:
            wait_for_end(log, store)
            assert stored(log, store) == log.queued()
        assert sink.supervisor.restarts >= 1


def test_a_store_of_another_kafka_is_rejected(spark: SparkSession, log: Log, settings: StoreSettings) -> None:
    log.messages("c", 10)
    store_all(spark, log, settings)
    other = Log(log.bootstrap, type(log.topics)(f"{log.topics.prefix}-other"), partitions=2)
    with pytest.raises(StoreAheadError, match="empty the store to rebuild it"):
        store_all(spark, other, settings)


@pytest.mark.long
def test_a_running_sink_that_retention_overtakes_counts_the_gap_once(spark, log, tmp_path, monkeypatch):
    def run_late(batch, work):
        if not deleted.is_set():
            delete_records(log.bootstrap, log.topics.persisted, {log.partition_of("c"): offsets[15]})
            deleted.set()
        return run_on_workers(batch, work)

    settings = StoreSettings(f"sqlite:///{tmp_path}/store.db", log.topics.prefix)
    log.messages("c", 1)
    store_all(spark, log, settings)
    offsets, deleted = log.messages("c", 20), threading.Event()
    monkeypatch.setattr("sinks.persisted.destination.run_on_workers", run_late)
    assert store_all(spark, log, settings).progress.dropped["retention"] == 15
    with closing(settings.open()) as store:
        assert [message.offset for message in store.backlog(log.partition_of("c"), "c").messages] == [
            0,
            *offsets[15:],
        ]


@pytest.mark.long
def test_a_full_redis_drains(spark, log):
    with running("redis") as server:
        settings = StoreSettings(**server.fresh())
        with (
            closing(settings.open()) as store,
            redis.Redis.from_url(settings.url) as client,
            running_sink(spark, log, settings) as sink,
        ):
            progress, empty_bytes = sink.supervisor.progress, client.info()["used_memory"]
            queued = [log.message("returns", bytes(500_000)) for _ in range(6)]
            log.message("expires", bytes(500_000))
            wait_for_end(log, store)
            client.config_set("maxmemory", empty_bytes + 2_000_000)
            queued += [log.message("returns", bytes(500_000)) for _ in range(8)]
            log.message("expires", bytes(500_000))
            kept = log.messages("offline", 3)
            eventually(lambda: progress.failure)
            assert "it is full" in progress.failure.reason
            log.acked("returns", *queued)
            log.cleared("expires")
            wait_for_end(log, store)
            assert stored(log, store) == {
                "returns": ([], set()),
                "expires": ([], set()),
                "offline": (kept, set()),
            }
            eventually(lambda: progress.failure is None)


@pytest.mark.parametrize(("messages", "uses_workers"), [(8, False), (9, True)])
def test_only_more_than_a_few_records_need_a_worker(
    spark, log, tmp_path, monkeypatch, messages, uses_workers
):
    on_workers = Mock(side_effect=run_on_workers)
    monkeypatch.setattr("sinks.persisted.destination.run_on_workers", on_workers)
    settings = StoreSettings(f"sqlite:///{tmp_path}/store.db")
    log.messages("c", messages)
    assert store_all(spark, log, settings).progress.total.stored == messages
    assert on_workers.called == uses_workers


@pytest.mark.long
def test_a_failing_worker_is_named_until_a_batch_succeeds(spark, log, tmp_path, monkeypatch):
    log.messages("c", 20)
    with monkeypatch.context() as patch:
        patch.setattr(PersistedDestination, "_work", lambda *_, **__: lambda _: __import__("not_installed"))
        with running_sink(spark, log, StoreSettings(f"sqlite:///{tmp_path}/store.db")) as sink:
            check = QueryCheck(sink.supervisor)
            eventually(lambda: sink.supervisor.restarts)
            assert "No module named 'not_installed'" in check().reason
            patch.undo()
            eventually(lambda: check() is None)
            assert sink.supervisor.progress.total.stored == 20


def test_a_log_that_is_recreated_stops_a_running_sink(spark, log, tmp_path):
    settings = StoreSettings(f"sqlite:///{tmp_path}/store.db")
    log.messages("c", 5)
    with closing(settings.open()) as store, running_sink(spark, log, settings, interval_ms=600_000) as sink:
        wait_for_end(log, store)
        with topic_administration(log.bootstrap) as administration:
            administration.remove(log.topics.persisted)
        Log(log.bootstrap, log.topics, log.partitions)
        with pytest.raises(StoreAheadError, match=r"is at offset 5 of \S+ partition \d+, which ends at 0"):
            sink.wait()


def test_deduplication_offsets_beyond_the_source_are_reported(log, tmp_path):
    source = KafkaTopic(log.topics.publishes, 1)
    with topic_administration(log.bootstrap) as administration:
        administration.create([source])
    settings = StoreSettings(f"sqlite:///{tmp_path}/store.db")
    with (
        closing(settings.open()) as store,
        closing(PersistedDestination(settings, log.bootstrap, log.topics)) as destination,
    ):
        assert destination.problem() is None
        write(store, message(7))
        eventually(destination.problem)
        assert f"offset 7 of {source.name} partition 0, which ends at 0" in destination.problem()


@long_on_sqlite
def test_a_broadcast_waits_for_acknowledgements_beyond_its_batch(spark, log, settings, store, monkeypatch):
    target = next(
        RecipientLists(log.partitions, Sharing()).targets([f"d{number}" for number in range(4_000)])
    )
    offset, (offline, *online) = log.message(target, bytes(5_000)), clients_of(target)

    def read_later(*arguments):
        log.write(target.encode(), b"[[]%b]" % (b",[%d]" % offset * len(online)), [("event", b"acked")])
        return read_log(*arguments)

    monkeypatch.setattr("sinks.persisted.destination.ACKNOWLEDGEMENT_SECONDS", 0)
    monkeypatch.setattr("sinks.persisted.destination.read_log", read_later)
    counters = store_all(spark, log, settings).progress.total
    assert (counters.records, counters.stored) == (2, 1)
    assert [message.value for message in store.backlog(log.partition_of(target), offline).messages] == [
        bytes(5_000)
    ]
