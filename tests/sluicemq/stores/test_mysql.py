"""What only MySQL and MariaDB need: timeouts, and the stores that do not support them."""

import signal
from contextlib import closing

import pytest

from sluicemq.stores import StoreUnavailableError, StoreUrlError, open_store
from sluicemq.stores.historical import StatisticsStore
from sluicemq.stores.messages import MessageStore
from sluicemq.stores.sql_engine import begin_slow, parse_url, server
from tests.sluicemq.stores.servers import running

pytestmark = pytest.mark.integration


@pytest.fixture(scope="module")
def mariadb():
    with running("mariadb") as found:
        yield found


def test_a_frozen_server_fails_the_call_and_is_used_again_later(mariadb):
    with closing(MessageStore(f"{mariadb.fresh()['url']}&socket_timeout=2")) as store:
        store.write(0, None, 5, [])
        mariadb.process.send_signal(signal.SIGSTOP)
        try:
            with pytest.raises(StoreUnavailableError, match="timed out"):
                store.positions([0])
        finally:
            mariadb.process.send_signal(signal.SIGCONT)
        assert store.positions([0]) == {0: 5}


def test_a_slow_statement_outlasts_the_socket_timeout(mariadb):
    engine = server(parse_url(f"{mariadb.fresh()['url']}&socket_timeout=2"))
    with begin_slow(engine) as connection:
        assert connection.exec_driver_sql("SELECT SLEEP(2.5)").scalar() == 0
    engine.dispose()


@pytest.mark.parametrize("store", [open_store, StatisticsStore])
def test_the_session_and_statistics_stores_reject_it(store):
    with pytest.raises(StoreUrlError, match="postgresql://"):
        store("mysql://me@localhost/db")
