"""PostgreSQL's limits: the size of an index entry, peers that stop responding, and PgBouncer."""

import os
import random
import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

import psycopg
import pytest
from sqlalchemy import text

from sluicemq.stores import StoreUnavailableError, open_store, sql_engine
from sluicemq.stores.messages import MessageStore
from sluicemq.stores.schemas import SESSIONS
from tests.sluicemq.stores.databases import DATABASES
from tests.sluicemq.stores.rows import message, offsets, write
from tests.sluicemq.stores.servers import eventually, pgbouncer, running
from tests.sluicemq.stores.test_bodies import broadcast, sink

pytestmark = pytest.mark.integration

INCOMPRESSIBLE = random.Random(0).randbytes(30_000).hex()


@pytest.fixture(scope="module")
def postgresql():
    with running("postgresql") as server:
        yield server


@pytest.fixture
def url(postgresql):
    return postgresql.fresh()["url"]


@contextmanager
def frozen_backends(url):
    """Freeze the server processes of this database's open connections."""
    others = "SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()"
    with psycopg.connect(url) as connection:
        pids = [pid for (pid,) in connection.execute(others + " AND backend_type = 'client backend'")]
    assert pids
    for pid in pids:
        os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)


def test_an_unresponsive_connection_is_replaced(url):
    with closing(open_store(f"{url}&socket_timeout=2")) as store:
        write(store, message(0))
        with frozen_backends(url):
            assert offsets(store) == [0]


def test_a_transaction_fails_when_the_server_stops_responding(url):
    with closing(MessageStore(f"{url}&socket_timeout=2")) as store:

        def freeze(connection):
            with frozen_backends(url):
                connection.execute(text("SELECT 1"))

        with pytest.raises(StoreUnavailableError, match="has not responded for 2 s"):
            store._database.advance(0, None, 1, freeze)
        assert store.positions([0]) == {0: None}


def test_maintenance_may_outlast_the_timeout(url):
    with closing(MessageStore(f"{url}&socket_timeout=1")) as store, store._database.writing() as connection:
        assert connection.scalar(text("SELECT 7 FROM pg_sleep(1.5)")) == 7


def test_a_database_that_is_not_utf8_is_reported(url):
    with psycopg.connect(url, autocommit=True) as connection:
        connection.execute("CREATE DATABASE latin ENCODING 'LATIN1' LOCALE 'C' TEMPLATE template0")
    with closing(open_store(url)) as store:
        assert store.misconfiguration() is None
    with closing(open_store(f"{url}&dbname=latin")) as store:
        assert "LATIN1" in store.misconfiguration()


LEFT_IN_SESSION = """
    SELECT name FROM pg_settings WHERE source = 'session' UNION SELECT name FROM pg_prepared_statements
    UNION SELECT name FROM pg_cursors WHERE is_holdable UNION SELECT mode FROM pg_locks WHERE locktype = 'advisory'
"""


@pytest.mark.parametrize("name", DATABASES)
def test_a_database_works_behind_pgbouncer_and_leaves_nothing_in_its_sessions(url, name):
    open_it, use = DATABASES[name]
    with pgbouncer(url, sessions=2) as pooled, closing(open_it(pooled)) as database:
        with ThreadPoolExecutor(4) as threads:
            list(threads.map(lambda number: use(database, number), range(40)))
        with psycopg.connect(pooled) as first, psycopg.connect(pooled) as second:
            assert [opened.execute(LEFT_IN_SESSION).fetchall() for opened in (first, second)] == [[], []]


def test_a_migration_behind_pgbouncer_waits_for_another(url):
    with pgbouncer(url, sessions=2) as pooled, ThreadPoolExecutor() as threads:
        with psycopg.connect(pooled, prepare_threshold=None) as other:
            other.execute("SELECT pg_advisory_xact_lock(%s)", [SESSIONS.lock])
            opening = threads.submit(open_store, pooled)
            eventually(lambda: other.execute("SELECT 1 FROM pg_locks WHERE NOT granted").fetchone())
        with closing(opening.result()) as store:
            assert offsets(store) == []


def test_every_transaction_has_the_timeouts_and_prepares_only_where_it_can(url):
    with pgbouncer(url, sessions=1) as pooled:
        thresholds = {
            url: 5,
            f"{url}&prepare_threshold=None": None,
            pooled: None,
            f"{pooled}?prepare_threshold=9": 9,
        }
        for address, threshold in thresholds.items():
            engine = sql_engine.server(sql_engine.parse_url(address))
            for variant in (engine, sql_engine.reading(engine), sql_engine.writing(engine)):
                with variant.connect() as connection:
                    assert connection.scalar(text("SHOW lock_timeout")) == "30s"
                    assert connection.scalar(text("SHOW idle_in_transaction_session_timeout")) == "1min"
                    assert connection.connection.driver_connection.prepare_threshold == threshold
            engine.dispose()


def test_a_batch_behind_pgbouncer_may_mix_parameter_types_and_fail(url):
    numbers = [1, 2, 2**20, 2**40, None, None, 3] * 300
    insert, rows = text("INSERT INTO t VALUES (:n)"), [{"n": number} for number in numbers]
    with pgbouncer(url, sessions=2) as pooled, closing(MessageStore(pooled)) as store:
        with store._database.writing() as connection:
            connection.execute(text("CREATE TABLE t (n bigint, id serial)"))
        with (
            pytest.raises(StoreUnavailableError, match="out of range"),
            store._database.writing() as connection,
        ):
            connection.execute(insert, [*rows, {"n": 2**70}, *rows])
        with store._database.writing() as connection:
            for times in (1, 2):
                assert connection.execute(insert, rows).rowcount == len(rows)
                assert connection.scalars(text("SELECT n FROM t ORDER BY id")).all() == numbers * times


def test_a_sweep_after_a_broadcast_scans_no_messages(url):
    """The statistics then know one digest, so the planner expects an early match for every other."""
    fleet = [f"device{number}" for number in range(1_000)]
    reads = "SELECT seq_scan + idx_scan, seq_tup_read FROM pg_stat_user_tables WHERE relname = 'persisted_message'"
    others = (
        "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND backend_type ~ 'client'"
    )
    with psycopg.connect(url, autocommit=True) as database:

        def reads_after(action):
            with closing(open_store(url)) as store:
                action(store)
            eventually(lambda: database.execute(others).fetchone() == (1,))  # A session reports as it ends.
            return database.execute(reads).fetchone()

        reads_after(lambda store: sink(store, [broadcast(offset, fleet, b"x" * 100) for offset in range(3)]))
        database.execute("ANALYZE")
        later = [broadcast(offset, "ab", b"%100d" % offset) for offset in range(3, 103)]
        scans, rows = reads_after(lambda store: sink(store, later))
        later_scans, later_rows = reads_after(lambda store: store.sweep(0))
    assert later_scans > scans
    assert later_rows == rows
