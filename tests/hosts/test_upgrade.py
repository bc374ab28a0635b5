"""A rolling upgrade from the previous release, with its own dependencies and units, under traffic."""

import pytest

from tests.chaos.history import GATEWAY
from tests.hosts.recipe import GATEWAYS, H3, MACHINES, SLUICEMQ, select_release
from tests.hosts.releases import CURRENT, PREVIOUS
from tests.hosts.traffic import checked_traffic
from tests.hosts.units import ADMIN, GATEWAY_UNITS, RECIPE, ROUTERS, SINK, run_only

pytestmark = [pytest.mark.hosts, pytest.mark.timeout(1800)]


@pytest.fixture
def release():
    return PREVIOUS


def runs_from(unit, release):
    return f"/opt/{release}/" in unit.systemctl("status --full --lines=0")


def test_a_rolling_upgrade(results):
    run_only(*RECIPE)
    assert all(runs_from(unit, PREVIOUS) for unit in RECIPE)
    # The previous release can lose messages when clients change subscriptions or leave share groups.
    with checked_traffic(results, is_roaming=False) as traffic:

        def restart(unit):
            traffic.timeline.announce(f"Restarting {unit}")
            unit.systemctl("restart")
            unit.wait_ready()

        for host in MACHINES:
            select_release(host, CURRENT)
        H3.sh("systemctl start sluicemq-topics")
        standby_first = sorted(ROUTERS, key=lambda router: router.metric("sluicemq_router_active"))
        for unit in (*standby_first, SINK):
            restart(unit)
        assert traffic.disconnected() == []
        # Meanwhile either balancer leads to either gateway, and a will can precede the end of its connection.
        with traffic.failure(GATEWAYS, GATEWAY):
            for unit in GATEWAY_UNITS:
                restart(unit)
        restart(ADMIN)
        H3.sh(f"{SLUICEMQ} cluster upgrade")
    assert all(runs_from(unit, CURRENT) and not runs_from(unit, PREVIOUS) for unit in RECIPE)
