"""Statistics on SQLite and PostgreSQL: each record once, and points for charts."""

from collections.abc import Iterator
from contextlib import closing

import pytest

from sluicemq.contracts.historical_record import HistoricalRecord
from sluicemq.stores import StalePositionError
from sluicemq.stores.historical import Point, StatisticsStore
from tests.sluicemq.stores.servers import POSTGRESQL, running


@pytest.fixture(scope="module", params=["sqlite", POSTGRESQL])
def url(request: pytest.FixtureRequest) -> Iterator[str]:
    with running(request.param) as server:
        yield str(server.fresh()["url"])


@pytest.fixture
def store(url: str) -> Iterator[StatisticsStore]:
    with closing(StatisticsStore(url)) as store:
        yield store
        store.drop_older(1 << 60)


def record(at_ms: int, publishes: int, node: str = "gw1") -> HistoricalRecord:
    return HistoricalRecord(node, at_ms, {"publishes": publishes, "durable": 1})


def test_points_are_aggregated_by_step(store: StatisticsStore) -> None:
    partition = 1
    store.write(partition, None, 6, [record(at, value) for at, value in (
        (900, 3), (1_000, 5), (1_400, 9), (2_100, 10), (4_000, 2), (4_500, 4),
    )])  # fmt: skip
    assert store.points("publishes", 1_000, 5_000, 1_000, "gw1") == [
        Point("gw1", 1_000, 9, 6),
        Point("gw1", 2_000, 10, 1),
        Point("gw1", 4_000, 4, 4),  # the gateway restarted, resetting its counter
    ]
    assert store.points("publishes", 0, 10_000, 10_000) == [Point("gw1", 0, 4, 11)]
    assert store.points("none", 0, 10_000, 1_000) == []
    with pytest.raises(ValueError, match="the step must be"):
        store.points("publishes", 0, 1, 0)


def test_records_are_stored_once_per_node(store: StatisticsStore) -> None:
    store.write(2, None, 2, [record(1_000, 1), record(1_000, 8, "gw2")])
    with pytest.raises(StalePositionError):
        store.write(2, None, 2, [record(1_000, 1)])
    store.write(2, 2, 4, [record(1_000, 1), record(2_000, 9, "gw2")])
    assert store.nodes() == ["gw1", "gw2"]
    assert store.points("publishes", 0, 3_000, 3_000) == [Point("gw1", 0, 1, 0), Point("gw2", 0, 9, 1)]
    assert store.drop_older(2_000) == 4
    assert store.nodes() == ["gw2"]


def test_a_gateway_whose_clock_is_behind_is_named(store: StatisticsStore, caplog) -> None:
    store.write(3, None, 2, [record(10**10, 1), record(10**10 - 60_000, 1, "gw2")])
    assert not caplog.text
    store.write(3, 2, 3, [record(1_000, 1, "gw3")])
    assert "The report of gw3" in caplog.text
