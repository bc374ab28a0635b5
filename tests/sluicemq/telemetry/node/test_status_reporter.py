"""Status records, history and `$SYS` values."""

import asyncio
from types import SimpleNamespace

import pytest

from sluicemq.contracts import historical_record, publish_record, state_record
from sluicemq.contracts.link.port import Log, Result
from sluicemq.contracts.state_record import Authentication, Latency, RouterSeen
from sluicemq.telemetry.counters import Counters
from sluicemq.telemetry.node.indicators import Indicators
from sluicemq.telemetry.node.status_reporter import StatusReporter
from tests.links import FakeLink

STATUS = {
    "connections": lambda: 2,
    "peak_connections": lambda: 3,
    "subscriptions": lambda: 4,
    "authentication": lambda: Authentication(("jwt",), "environment"),
}
DURABLE = Result()
ROUTER = {"router": lambda: RouterSeen(latency_ms=Latency(1.0, 2.5, 3.5, 9), backlog=7)}


def reporting(counters, role="combined", interval=60.0):
    link = FakeLink()
    settings = SimpleNamespace(
        node="gw1", state_interval=interval, historical_interval=interval, sys_interval=interval
    )
    indicators = Indicators(counters, status=STATUS if role == "edge" else STATUS | ROUTER)
    reporter = StatusReporter(
        settings,
        "boot",
        role,
        indicators,
        append=link.append,
        publish=link.publish,
        stalled_for=lambda: link.stalled_for,
    )
    reporter.start()
    return reporter, link


def written(link, log):
    decode = state_record.decode if log is Log.STATES else historical_record.decode
    return [decode(record.key, record.value) for record in link.appended if record.log is log]


async def test_rates_cover_the_time_since_the_previous_record():
    counters = Counters(publishes=1_000_000, deliveries=1_000_000)
    reporter, link = reporting(counters)
    counters.publishes += 5
    counters.deliveries += 10
    counters.drop("dropped_slow", "a", 5)
    reporter.stop()
    first, last = written(link, Log.STATES)
    assert first.messages.in_per_s == first.messages.out_per_s == 0
    assert last.messages.dropped_per_s == last.messages.in_per_s > 0
    assert last.messages.out_per_s == pytest.approx(2 * last.messages.in_per_s, abs=0.2)
    assert [(drop.name, drop.reason, drop.count) for drop in last.most_dropped] == [("a", "dropped_slow", 5)]
    assert (first.is_stopped, last.is_stopped) == (False, True)
    assert (last.node, last.boot, last.connections, last.subscriptions) == ("gw1", "boot", 2, 4)
    assert last.counters == counters.as_dict()
    assert last.authentication.providers == ("jwt",)
    assert last.memory_bytes is None or last.memory_bytes > 1 << 20
    assert last.started_at_ms <= first.at_ms <= last.at_ms


async def test_history_records_hold_counters_and_gauges():
    counters = Counters(publishes=5)
    reporter, link = reporting(counters)
    counters.publishes = 11
    reporter.stop()
    first, last = written(link, Log.HISTORY)
    assert (first.node, first.counters["publishes"]) == ("gw1", 5)
    assert last.counters == counters.as_dict() | {
        "connections_now": 2,
        "subscriptions_now": 4,
        "router_latency_p50_us_now": 2500,
        "router_latency_p99_us_now": 3500,
        "router_backlog_now": 7,
    }


@pytest.mark.parametrize("role", ["combined", "edge", "coordinator"])
async def test_system_values(role, monkeypatch):
    monkeypatch.setattr("sluicemq.telemetry.node.status_reporter.epoch_ms", lambda: 0)
    monkeypatch.setattr("sluicemq.telemetry.node.status_reporter.installed_version", lambda: "1.2")
    _, link = reporting(
        Counters(connects=3, publishes=5, deliveries=7, dropped_large=1, forbidden_publishes=2), role
    )
    values = {
        message.topic.removeprefix("$SYS/brokers/gw1/"): message.payload.decode()
        for message in link.published
    }
    expected = {
        "version": "1.2",
        "role": role,
        "datetime": "1970-01-01T00:00:00+00:00",
        "stats/connections/count": "2",
        "stats/connections/max": "3",
        "stats/subscriptions/count": "4",
        "metrics/client/connected": "3",
        "metrics/messages/received": "5",
        "metrics/messages/sent": "7",
        "metrics/messages/dropped": "3",
        "metrics/gateway/deliveries": "7",
        "metrics/gateway/takeovers": "0",
    }
    assert values.items() >= expected.items()
    assert values["uptime"].isdigit()
    assert "SluiceMQ" in values["sysdescr"]
    for message in link.published:
        record = publish_record.decode(b"t", b"", message.headers)
        assert (message.retain, message.qos, record.retain, record.node) == (True, 0, True, "gw1")


async def test_an_edge_omits_counters_at_zero():
    _, link = reporting(Counters(connects=3), "edge")
    [state] = written(link, Log.STATES)
    assert state.counters == {"connects": 3}
    state_record.validate_edge_state("gw1", *state_record.encode(state))


async def test_reports_do_not_pile_up_during_a_stall():
    async def tick():
        await asyncio.sleep(0.01)  # timers fire in order, so the reporter's come first

    reporter, link = reporting(Counters(), interval=0.001)
    values = len(link.published)
    link.stalled_for = 30.0
    await tick()
    assert (len(link.appended), len(link.published)) == (2, values)
    link.stalled_for = 0.0
    for message in link.published:
        message.settle(Result("rejected"))
    await tick()
    assert min(len(written(link, log)) for log in (Log.STATES, Log.HISTORY)) > 1
    assert len(link.published) == 2 * values
    reporter.stop()


async def test_an_interval_of_zero_disables_a_report():
    reporter, link = reporting(Counters(), interval=0)
    reporter.stop()
    assert link.appended == link.published == []


def update_values(reporter, link, result=DURABLE):
    """Settle the previous update, and return the last levels of the next one's topics."""
    for message in link.published:
        message.settle(result)
    link.published.clear()
    reporter._publish_values()
    return {message.topic.rpartition("/")[2] for message in link.published} - {"uptime", "datetime"}


async def test_an_idle_node_repeats_one_value_at_a_time_until_it_has_repeated_all():  # I28
    reporter, link = reporting(Counters(), "edge")
    everything = {message.topic.rpartition("/")[2] for message in link.published} - {"uptime", "datetime"}
    updates = [update_values(reporter, link) for _ in range(len(link.published))]
    assert max(map(len, updates)) == 1
    assert set().union(*updates) == everything
    reporter.stop()


async def test_values_are_published_after_a_change_a_failure_and_a_rejoin():
    counters = Counters()
    reporter, link = reporting(counters, "edge")
    everything = update_values(reporter, link, Result("offline"))
    assert len(everything) > 50
    counters.publishes += 1
    assert update_values(reporter, link) == {"version", "received", "publishes"}
    reporter.rejoined("another")
    assert update_values(reporter, link) == everything
    reporter.stop()
