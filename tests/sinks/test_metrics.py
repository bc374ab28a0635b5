"""Sink metrics and health checks, with a fake destination and Kafka."""

import time
from collections.abc import Iterable, Mapping
from types import SimpleNamespace
from typing import cast

import pytest
from prometheus_client import CollectorRegistry

from sinks import metrics
from sinks.destination import Destination
from sinks.metrics import PREFIX, QueryCheck, SinkCollector, StoreCheck
from sinks.outcomes import Counters
from sinks.progress import Progress
from sinks.supervision import Supervisor
from sluicemq.stores import StoreUnavailableError
from sluicemq.telemetry.last_batch import LastBatchCollector
from tests.docs.metrics_page import page_metrics, scraped_metrics
from tests.sluicemq.telemetry.scraping import served


class FakeLog:
    """A topic of two partitions with ten records each, the last one from a time that the test says."""

    oldest: int | None = None

    def __init__(self, *_: str) -> None:
        pass

    def partitions(self) -> int:
        return 2

    def ends(self, partitions: int) -> dict[int, int]:
        return dict.fromkeys(range(partitions), 10)

    def oldest_missing(self, positions: Mapping[int, int | None], before_ms: int) -> int | None:
        assert positions
        return self.oldest if self.oldest is not None and self.oldest < before_ms else None


class FakeDestination:
    """A fake destination, either at a fixed offset or unavailable."""

    at: int | None = 10

    def problem(self):
        return None

    def positions(self, partitions: Iterable[int]) -> dict[int, int | None]:
        if self.at is not None and self.at < 0:
            raise StoreUnavailableError("redis://h", "away")
        return dict.fromkeys(partitions, self.at)


@pytest.fixture
def supervisor(monkeypatch: pytest.MonkeyPatch) -> Supervisor:
    monkeypatch.setattr(metrics, "LogLag", FakeLog)
    monkeypatch.setattr(FakeLog, "oldest", None)
    played = SimpleNamespace(
        kafka="127.0.0.1:1", topic="t", destination=cast(Destination, FakeDestination()), query=None,
        progress=Progress(), restarts=2,
    )  # fmt: skip
    return cast(Supervisor, played)


def test_the_store_check_reports_lag_and_outages(
    supervisor: Supervisor, monkeypatch: pytest.MonkeyPatch
) -> None:
    destination = cast(FakeDestination, supervisor.destination)
    check = StoreCheck(supervisor, 60.0)
    assert check() is None
    assert check.lag == {0: 0, 1: 0}
    destination.at = 4
    assert check() is None, "it is behind, but not for long"
    assert check.lag == {0: 6, 1: 6}
    monkeypatch.setattr(FakeLog, "oldest", round((time.time() - 100) * 1_000))
    failure = check()
    assert failure is not None
    assert failure.since == (FakeLog.oldest or 0) / 1_000
    destination.problem = lambda: "it evicts"
    assert check().reason == "it evicts"
    destination.at = -1
    failure = check()
    assert failure is not None
    assert "away" in failure.reason
    supervisor.destination = None
    assert check() is not None


def test_scraped_metrics_match_the_documentation(supervisor: Supervisor) -> None:
    check = StoreCheck(supervisor, 60.0)
    check()
    supervisor.progress.batches += 1
    supervisor.progress.add(Counters(records=5, messages=4, stored=3))
    supervisor.progress.log_summary(now=True)
    supervisor.progress.batches += 1
    registry = CollectorRegistry()
    registry.register(SinkCollector({"persisted": (supervisor, check)}))
    last = {"numInputRows": 5, "durationMs": {"triggerExecution": 250}}
    supervisor.query = SimpleNamespace(lastProgress=last)
    registry.register(LastBatchCollector(PREFIX, {("persisted",): supervisor}, ["sink"]))
    with served(registry, {}) as scrape:
        text = scrape.metrics()
    assert scraped_metrics(text, "sink") == page_metrics("sink")
    assert 'sluicemq_sink_batches_total{sink="persisted"} 2.0' in text
    assert 'sluicemq_sink_stored_total{sink="persisted"} 3.0' in text
    assert 'sluicemq_sink_query_restarts_total{sink="persisted"} 2.0' in text
    assert 'sluicemq_sink_last_batch_duration_seconds{sink="persisted"} 0.25' in text


def test_the_query_check_fails_without_a_query(supervisor: Supervisor) -> None:
    assert QueryCheck(supervisor)() is not None
    assert not any(family.samples for family in LastBatchCollector(PREFIX, {(): supervisor}).collect())
