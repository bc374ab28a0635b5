"""What the prober does while the router is down."""

from unittest.mock import Mock

import pytest

from coordinator.publishing.prober import Prober
from coordinator.publishing.router_view import RouterView
from coordinator.subscriptions.pending_routes import PendingRoutes


def new_prober(appender, routes, partitions=1, tables=1, topic="all", interval=1):
    view = RouterView(partitions, tables)
    return Prober(topic, partitions, "gw1", appender, routes, view, interval, Mock())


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
