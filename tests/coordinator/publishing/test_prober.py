"""What the prober does while the router is down."""

from unittest.mock import Mock

import pytest

from coordinator.publishing.prober import Prober
from coordinator.publishing.router_view import RouterView
from coordinator.subscriptions.pending_routes import PendingRoutes, RoutesTooLargeError
from sluicemq.contracts.probe_record import ProbeAnswer
from sluicemq.contracts.route_table import DEVICE
from sluicemq.kafka_config.timeouts import RoundTrip


def new_prober(appender, routes, partitions=1, tables=1, topic="all", interval=1):
    view = RouterView(partitions, tables)
    return Prober(topic, partitions, "gw1", appender, routes, view, interval, Mock(), RoundTrip(10))


def fits(routes):
    try:
        routes.header("fleet", 1)
    except RoutesTooLargeError:
        return False
    return True


@pytest.mark.parametrize("unsent_records", [0, 1])
def test_an_outage_is_logged_once_a_minute_with_its_duration(unsent_records, monkeypatch, caplog):
    loop = Mock()
    monkeypatch.setattr("asyncio.get_running_loop", lambda: loop)
    prober = new_prober(Mock(pending=unsent_records), PendingRoutes())
    tick = prober.start
    for second in range(200):
        loop.time.return_value = second
        tick()
        _, tick = loop.call_later.call_args.args
    assert [record.args[0] for record in caplog.records if record.name == Prober.__module__] == [
        10,
        70,
        130,
        190,
    ]


@pytest.mark.parametrize("cause", ["down", "behind", "slow Kafka"])
def test_only_a_silent_router_is_fenced_for_a_publish_that_waits(cause, monkeypatch):
    is_down = cause == "down"
    monkeypatch.setattr(RoundTrip, "seconds", 2.0 if cause == "slow Kafka" else 0.001)
    loop, appender, routes = Mock(), Mock(pending=0), PendingRoutes()
    loop.call_soon.side_effect = lambda step, *arguments: step(*arguments)
    monkeypatch.setattr("asyncio.get_running_loop", lambda: loop)
    for offset in range(50_000):
        routes.add(offset % 2, offset // 2, "fleet", f"{offset:036}", DEVICE)
    prober = new_prober(appender, routes, partitions=3, tables=2)
    loop.time.return_value = 0
    prober.start()
    for second in range(1, 10):
        loop.time.return_value = second
        if cause == "behind":
            prober.answered(ProbeAnswer(1, 0, second, 0, 0, 1))  # one of the six parts
        assert not fits(routes)

    fences = appender.enqueue.call_args_list
    assert len(fences) == (3 if is_down else 0)
    for fence in fences:
        *_, headers, written, _ = fence.args
        assert headers == [("fence", b"25000,25000")]
        assert len(routes) == 50_000
        written(None, None)
    assert fits(routes) == is_down


def test_a_router_that_has_just_returned_is_not_fenced_while_it_starts_again(monkeypatch):
    loop, appender, routes = Mock(), Mock(pending=0), PendingRoutes()
    monkeypatch.setattr("asyncio.get_running_loop", lambda: loop)
    for offset in range(50_000):
        routes.add(0, offset, "fleet", f"{offset:036}", DEVICE)
    prober = new_prober(appender, routes, partitions=2)
    loop.time.return_value = 0
    prober.start()
    loop.time.return_value = 60
    prober.answered(ProbeAnswer(1, 0, 0, 0, 0, 1))  # one of the two parts
    for second, fences in ((65, 0), (71, 2)):
        loop.time.return_value = second
        assert not fits(routes)
        assert appender.enqueue.call_count == fences
