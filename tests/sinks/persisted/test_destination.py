"""What the sink drops is counted, and a failover of the store does not stop it."""

import threading
import time
from contextlib import closing
from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest

from sinks import supervision
from sinks.metrics import SinkCollector
from sinks.persisted import folding
from sluicemq.contracts.persisted_record import EventKind
from sluicemq.stores import Limits, open_store
from tests.sinks.persisted.rows import PARTITION, event, message
from tests.sinks.persisted.test_store_faults import Log, Sink
from tests.sluicemq.stores.faults import RedisFaults
from tests.sluicemq.stores.rows import offsets
from tests.sluicemq.stores.servers import running

DAY = 86_400


@pytest.fixture
def sink(request, monkeypatch):
    """It keeps two messages of a client, for 30 days."""
    log, clock = Log(None, 2), MagicMock(return_value=time.time())
    for name in ("Offsets", "RangeReader"):
        monkeypatch.setattr(f"sinks.persisted.read_ahead.{name}", lambda *_, **__: log)
    with running(getattr(request, "param", "redis")) as server:
        arguments = server.fresh() | {"clock": clock}
        with closing(open_store(**arguments, limits=Limits(2, 30 * DAY))) as store:
            monkeypatch.setattr(folding, "_opened", lambda _: store)
            sink = Sink(store, log)
            sink.clock, sink.arguments = clock, arguments
            log.rows += [message(0), message(1)]
            sink.attempt(2, 10)
            yield sink


@pytest.mark.parametrize("sink", ["redis", "sqlite"], indirect=True)
def test_each_drop_is_counted_with_its_reason(sink):
    sink.log.rows += map(message, range(2, 6))
    for row in sink.log.rows[3:]:
        row["headers"][:0] = [{"key": name, "value": b"1"} for name in ("message-expiry", "published-at")]
    sink.attempt(6, 10)
    mark = sink.store.overflows(PARTITION)["c"].mark
    sink.log.rows += [
        event(6, EventKind.DROPPED, *mark),
        message(7, "d"),
        event(8, EventKind.CLEARED, client="d"),
    ]
    sink.attempt(9, 10)
    now = sink.clock.return_value
    sink.clock.return_value += 365 * DAY
    sink.destination.tidy(now)
    assert sink.writer.progress.total.past_ttl == 0
    sink.destination.tidy(now + 31 * DAY)
    watched = SimpleNamespace(progress=sink.writer.progress, restarts=0), SimpleNamespace(lag={})
    assert {
        sample.labels.get("reason", family.name.rpartition("_")[2]): sample.value
        for family in SinkCollector({"sink": watched}).collect()
        if family.name.endswith(("dropped", "expired", "discarded"))
        for sample in family.samples
    } == {"dropped": 1, "discarded": 1, "ttl": 2, "message_expiry": 3}
    assert {(entry.name, entry.reason): entry.count for entry in sink.writer.progress.ranking.top()} == {
        ("c", "queue_limit"): 1,
        ("c", "ttl"): 2,
        ("c", "message_expiry"): 3,
        ("d", "session_ended"): 1,
    }
    assert sink.writer.progress.dropped == {
        "queue_limit": 1,
        "session_ended": 1,
        "ttl": 2,
        "message_expiry": 3,
        "retention": 0,
    }


def test_a_wrong_clock_on_the_redis_server_expires_no_key(sink):
    key = sink.store._key(PARTITION, "messages", "c")
    assert sink.store._client.ttl(key) == -1


@pytest.mark.parametrize("sink", ["redis", "sqlite"], indirect=True)
def test_readers_get_messages_for_as_long_as_the_sink_keeps_them(sink):
    sink.clock.return_value += 29 * DAY
    with closing(open_store(**sink.arguments)) as reader:
        assert offsets(reader, "c", PARTITION) == [0, 1]


def test_a_full_store_is_drained_again_after_a_failover_has_undone_the_deletions(sink):
    faults = RedisFaults(sink.store)
    replica = faults.copy()
    sink.log.rows.append(event(2, EventKind.ACKED, 0))
    attempts = sink.destination._drain(None, sink.writer.known, threading.Event())
    next(attempts)
    faults.restore(replica)
    for _ in range(100):
        next(attempts)
    assert offsets(sink.store, "c", PARTITION) == [1]


def test_a_store_that_another_sink_advances_during_the_start_is_not_ahead_of_kafka(monkeypatch):
    ends = {0: 5}

    def positions(_partitions):
        ends[0] += 1
        return dict(ends)

    monkeypatch.setattr(supervision, "log_ends", lambda *_: dict(ends))
    monkeypatch.setattr(supervision, "Offsets", MagicMock())
    monkeypatch.setattr(supervision, "overtaken", lambda *_: {})
    start, destination = MagicMock(), MagicMock(positions=positions, problem=lambda: None)
    supervision.Supervisor(start, lambda: None, None, "t", lambda: destination).run()
    assert start.called
