"""What the prober logs while the router is down."""

from unittest.mock import Mock

import pytest

from coordinator.publishing.prober import Prober
from coordinator.publishing.router_view import RouterView
from coordinator.subscriptions.pending_routes import PendingRoutes


@pytest.mark.parametrize("unsent_records", [0, 1])
def test_an_outage_is_logged_once_a_minute_with_its_duration(unsent_records, monkeypatch, caplog):
    loop = Mock()
    monkeypatch.setattr("asyncio.get_running_loop", lambda: loop)
    prober = Prober(
        "all", 1, "gw1", Mock(pending=unsent_records), PendingRoutes(), RouterView(1, 1), 1, Mock()
    )
    tick = prober.start
    for second in range(200):
        loop.time.return_value = second
        tick()
        _, tick = loop.call_later.call_args.args
    assert [one.args[0] for one in caplog.records if one.name == Prober.__module__] == [10, 70, 130, 190]
