"""Runs a sink in-process on the tests' Spark session, and inspects its store."""

import sqlite3
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager

import redis
from pyspark.sql import SparkSession

from sinks.job import Settings, start_query
from sinks.persisted import folding
from sinks.persisted.destination import PersistedDestination
from sinks.persisted.store import StoreSettings, read_positions
from sinks.supervision import Supervisor
from sluicemq.stores import Store
from tests.sinks.log import Log
from tests.supervisor_thread import TIMEOUT, Running, supervising


@contextmanager
def running_sink(
    spark: SparkSession, log: Log, store: StoreSettings, trigger: str = "microbatch", interval_ms: int = 100
) -> Iterator[Running]:
    """Run a sink until the block ends."""
    settings = Settings(log.bootstrap, store, trigger, interval_ms, log.topics)
    started = threading.Event()
    supervisor = Supervisor(
        start=lambda writer, checkpoint: start_query(spark, settings, writer, checkpoint),
        started=started.set,
        kafka=log.bootstrap,
        topic=log.topics.persisted,
        open=lambda: PersistedDestination(store, log.bootstrap, log.topics),
        check_seconds=0.5,
    )
    with supervising(supervisor, started) as sink:
        yield sink
    close_cached_store(store)


def close_cached_store(settings: StoreSettings) -> None:
    """Folding keeps its store open until the process exits, but the next test uses another."""
    if folding._opened.cache_info().currsize:
        folding._opened(settings).close()
        folding._opened.cache_clear()


def store_all(spark: SparkSession, log: Log, store: StoreSettings) -> Supervisor:
    """Run a sink over all that is in the log by now."""
    with running_sink(spark, log, store, "available-now") as sink:
        sink.wait()
    return sink.supervisor


def wait_for_end(log: Log, store: Store) -> None:
    """Wait until the store has all of the log."""
    ends = log.ends()
    until = time.monotonic() + TIMEOUT
    while read_positions(store, ends) != ends:
        assert time.monotonic() < until, f"the store stands at {read_positions(store, ends)}, not at {ends}"
        time.sleep(0.05)  # no change notification, so poll


def stored(log: Log, store: Store) -> dict[str, tuple[list[int], set[int]]]:
    """Each client's stored state, in the format of `Log.queued`."""
    held = {}
    for client in log.queued():
        backlog = store.backlog(log.partition_of(client), client)
        held[client] = ([message.offset for message in backlog.messages], backlog.received)
    return held


def empty(settings: StoreSettings) -> None:
    """Empty a store, as if its disk were lost."""
    if settings.url.startswith("redis"):
        with redis.Redis.from_url(settings.url) as client:
            client.flushall()
        return
    with closing(sqlite3.connect(settings.url.removeprefix("sqlite:///"))) as connection, connection:
        for (table,) in connection.execute("SELECT name FROM sqlite_master WHERE type = 'table'").fetchall():
            if table != "alembic_version":
                connection.execute(f"DELETE FROM {table}")  # noqa: S608 - a name from the catalogue
