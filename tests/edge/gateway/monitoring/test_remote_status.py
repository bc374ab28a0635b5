"""A remote edge's `router` check."""

import asyncio

from coordinator.services import Services
from edge.gateway.monitoring import remote_status
from sluicemq.contracts.link.leases import LeaseRenewed
from sluicemq.contracts.link.monitoring import CoordinatorStatus, GetCoordinatorStatus
from sluicemq.contracts.link.publishing import AwaitRouter, RouterAnswered
from sluicemq.kafka_config.timeouts import RoundTrip
from tests.links import FakeLink


async def test_the_router_check_follows_the_coordinator(monkeypatch, capsys):
    monkeypatch.setattr(remote_status, "INTERVAL", 0.001)
    now, link, awaiting = 0.0, FakeLink(is_remote=True), []
    kafka = RoundTrip(10)
    status = remote_status.RemoteStatus("edge1", link, kafka, lambda: now)
    status.start()
    await asyncio.sleep(0.01)  # timers fire in order
    status.stop()
    assert [type(query) for query, _ in link.unanswered] == [GetCoordinatorStatus, AwaitRouter]
    assert "not answered a probe yet" in status.router_failure().reason
    now = remote_status.UNANSWERED_SECONDS + 1
    assert "no coordinator answers" in status.router_failure().reason
    kafka.observe(2.1)
    assert "no coordinator answers" not in status.router_failure().reason

    services = Services()
    services.on_query(GetCoordinatorStatus, lambda _, __, answer: answer(CoordinatorStatus("co2", "down")))
    services.on_query(AwaitRouter, lambda _, __, answer: awaiting.append(answer))
    link.change_coordinator(services)
    await asyncio.sleep(0)
    assert (status.coordinator, status.router_failure().reason) == ("co2", "down")
    assert "ROUTED" not in capsys.readouterr().out

    awaiting.pop()(RouterAnswered())
    await asyncio.sleep(0)
    assert status.router_failure() is None
    assert "ROUTED" in capsys.readouterr().out


async def test_it_asks_only_while_no_renewal_of_the_lease_brings_the_status(monkeypatch):
    monkeypatch.setattr(remote_status, "INTERVAL", 0.001)
    now, link = 0.0, FakeLink(is_remote=True)
    status = remote_status.RemoteStatus("edge1", link, RoundTrip(10), lambda: now)
    status.start()
    _, answered = link.unanswered[0]
    answered(CoordinatorStatus("co1"))
    link.unanswered.clear()

    link.emit(LeaseRenewed(CoordinatorStatus("co2", "down")))
    await asyncio.sleep(0.01)
    assert (status.coordinator, status.router_failure().reason, link.unanswered) == ("co2", "down", [])

    now = 20.0
    await asyncio.sleep(0.01)
    status.stop()
    assert [type(query) for query, _ in link.unanswered] == [GetCoordinatorStatus]
