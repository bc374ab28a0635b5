"""The procedures of docs/upgrading.md under traffic, from the previous release with its own dependencies and units."""

import pytest

from tests.chaos import history
from tests.hosts.recipe import GATEWAYS, H3, MACHINES, select_release
from tests.hosts.releases import CURRENT, PREVIOUS
from tests.hosts.traffic import checked_traffic
from tests.hosts.units import ADMIN, GATEWAY_UNITS, RECIPE, ROUTERS, SINK, run_only

pytestmark = [pytest.mark.hosts, pytest.mark.timeout(1800)]


def runs_from(unit, release):
    return f"/opt/{release}/" in unit.systemctl("status --full --lines=0")


@pytest.mark.parametrize("release", [PREVIOUS])
def test_an_upgrade(results, release):
    run_only(*RECIPE)
    assert all(runs_from(unit, release) for unit in RECIPE)
    roles = history.GATEWAY, history.ROUTER, history.SINK
    with checked_traffic(results, is_roaming=False) as traffic, traffic.failure(MACHINES, *roles):
        for unit in RECIPE:
            unit.systemctl("stop")
        for host in MACHINES:
            select_release(host, CURRENT)
        H3.sh("systemctl start sluicemq-upgrade")
        run_only(*RECIPE)
    assert all(runs_from(unit, CURRENT) and not runs_from(unit, release) for unit in RECIPE)


def test_restarts_within_a_version_roll(results):
    run_only(*RECIPE)
    with checked_traffic(results, is_roaming=False) as traffic:

        def restart(unit):
            traffic.timeline.announce(f"Restarting {unit}")
            unit.systemctl("restart")
            unit.wait_ready()

        standby_first = sorted(ROUTERS, key=lambda router: router.metric("sluicemq_router_active"))
        for unit in (*standby_first, SINK):
            restart(unit)
        assert traffic.disconnected() == []
        # Meanwhile either balancer leads to either gateway, and a will can precede the end of its connection.
        with traffic.failure(GATEWAYS, history.GATEWAY):
            for unit in GATEWAY_UNITS:
                restart(unit)
        restart(ADMIN)
