"""The real SQL session store, on one SQLite database in memory. Its calls take time, and it can be away."""

import functools

from sqlalchemy import StaticPool, make_url, select

from sluicemq.stores import StoreUnavailableError, sql, sql_engine
from sluicemq.stores.sql_limit import overflow_of
from sluicemq.stores.tables import METADATA, OVERFLOWS
from tests.simulation.machine.scheduler import Waiters, scheduler

URL = "sqlite:///simulated.db"
_READ_TIMEOUT = 30.0
"""That of a database server's client."""


class Server:
    """What is between the nodes and the database."""

    def __init__(self):
        self.engine = None
        self.seconds_per_call = 0.002
        self.is_down = self.is_frozen = False
        self._waiters = Waiters()

    def recover(self):
        self.is_down = self.is_frozen = False
        self._waiters.notify_all()

    def cross(self):
        """Wait as a request or its answer does. So a write that fails may have been applied."""
        scheduler.work(self.seconds_per_call * scheduler.random.random())
        if not self._waiters.wait_for(lambda: not self.is_frozen, _READ_TIMEOUT):
            raise StoreUnavailableError(URL, "timed out")
        if self.is_down:
            raise StoreUnavailableError(URL, "connection refused")


server = Server()


def _remote(call):
    @functools.wraps(call)
    def remote(*arguments, **options):
        server.cross()
        result = call(*arguments, **options)
        server.cross()
        return result

    return remote


class RemoteStore(sql.SqlStore):
    """A call never waits in its middle, so all stores can share one connection."""

    def close(self):
        if self._shown_url != URL:  # That database lives in its connection.
            super().close()


LocalStore = sql.SqlStore
REMOTE_CALLS = ("partition_position", "write", "release", "sweep", "backlogs", "page", "overflows", "waiting")
for _name in REMOTE_CALLS:
    setattr(RemoteStore, _name, _remote(getattr(LocalStore, _name)))


def inspect():
    """The store for an observer: it always answers, at once."""
    return LocalStore(server.engine.execution_options(), URL)


def owing(partition):
    """The overflows that owe their messages, for an observer."""
    rows = select(OVERFLOWS).filter_by(kafka_partition=partition).where(OVERFLOWS.c.owed_from.is_not(None))
    with server.engine.connect() as connection:
        return list(map(overflow_of, connection.execute(rows)))


def install():
    """`URL` leads to this database from now on. Other URLs stay real."""
    server.engine = sql_engine.sqlite(make_url("sqlite://"), "OFF", poolclass=StaticPool)
    METADATA.create_all(server.engine)
    create = sql_engine.create
    sql_engine.create = lambda url, *more: (
        server.engine.execution_options() if url == URL else create(url, *more)
    )
    sql.SqlStore = RemoteStore
