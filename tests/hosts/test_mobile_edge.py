"""An edge on a mobile link: its packets vanish, and it returns with another address."""

import time

import pytest

from tests.chaos.history import EDGE, Failure, Node
from tests.hosts import network
from tests.hosts.commands import wait_for
from tests.hosts.recipe import SITE
from tests.hosts.site import EDGE_UNIT, set_up_site
from tests.hosts.traffic import BALANCERS, checked_traffic
from tests.hosts.units import MINIMAL, run_only

pytestmark = [pytest.mark.hosts, pytest.mark.timeout(1800)]

NODES = BALANCERS | {SITE.name: Node(network.SITE_LAN, 8883, is_edge=True, spools=(1,))}
NEW_ADDRESS = "10.78.0.99"
SPOOLED = 50


@pytest.fixture(autouse=True)
def _site(_machines, monkeypatch):
    set_up_site()
    monkeypatch.setattr(SITE, "address", network.SITE_LAN)  # for its metrics during the outage
    yield
    EDGE_UNIT.systemctl("disable --now")
    network.set_address(SITE.name, network.ADDRESSES[SITE.name])
    network.connect(SITE.name)


def offline_periods(timeline):
    """From the edge's log. A busy cluster can add short ones."""
    periods, began_at = [], time.time() - timeline.now()
    for line in EDGE_UNIT.log("--output=short-unix").splitlines():
        if "The edge is offline" in line:
            periods.append(Failure(EDGE, SITE.name, float(line.split()[0]) - began_at))
        elif "The edge is online" in line and periods:
            periods[-1].ended_at = float(line.split()[0]) - began_at
    return periods


def wait_online():
    wait_for("the edge to be online", lambda: EDGE_UNIT.metric("sluicemq_gateway_link_up"))


def test_an_edge_returns_with_another_address(results):
    run_only(*MINIMAL, EDGE_UNIT)
    wait_online()
    invocation = EDGE_UNIT.invocation()
    with checked_traffic(results, NODES) as traffic:
        with traffic.failure([SITE], EDGE):
            traffic.timeline.announce("The site's packets vanish")
            network.disconnect(SITE.name)
            wait_for(
                "the spool to fill", lambda: EDGE_UNIT.metric("sluicemq_gateway_spool_messages") >= SPOOLED
            )
            assert not EDGE_UNIT.metric("sluicemq_gateway_link_up")
            traffic.timeline.announce("The site has a new address")
            network.set_address(SITE.name, NEW_ADDRESS)
            network.connect(SITE.name)
            wait_online()
        traffic.history.offline += offline_periods(traffic.timeline)
    assert EDGE_UNIT.invocation() == invocation
