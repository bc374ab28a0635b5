"""Each of the three machines is lost with all that it runs, and returns."""

import pytest

from tests.chaos.history import GATEWAY, KAFKA, ROUTER, SINK, STORE
from tests.hosts import kafka
from tests.hosts.commands import wait_for
from tests.hosts.host import Host
from tests.hosts.logs import check_log
from tests.hosts.prometheus import critical_alerts
from tests.hosts.recipe import GATEWAYS, H1, H2, MACHINES
from tests.hosts.sentinel import settled_primary
from tests.hosts.traffic import checked_traffic
from tests.hosts.units import RECIPE, ROUTERS, run_only, wait_ready
from tests.hosts.waits import RETURN_GOAL, Waits

pytestmark = [pytest.mark.hosts, pytest.mark.timeout(1800)]


def wait_for_alerts(host, state):
    """The host's components must be reported, and nothing else as critical."""

    def are_right():
        expected = {("SluiceMQPartIsDown", unit.instance) for unit in RECIPE if unit.host is host}
        assert critical_alerts(state) >= expected
        assert critical_alerts("firing") <= expected
        return True

    wait_for("the alerts", are_right, interval=1)


@pytest.mark.parametrize("host", MACHINES, ids=lambda host: host.name)
@pytest.mark.parametrize("fault", [Host.unplug, Host.cut_off])
def test_a_lost_host(results, fault, host):
    run_only(*RECIPE)
    active = [router for router in ROUTERS if router.metric("sluicemq_router_active")]
    situation = f"{fault.__name__} {host.name}; active: {active}; Redis primary: {settled_primary().name}"
    survivors = {unit: unit.invocation() for unit in RECIPE if unit.host is not host}
    roles = (GATEWAY, ROUTER) if host in GATEWAYS else (SINK,)
    surviving, other = (H2, H1) if host is H1 else (H1, H2)
    with checked_traffic(results) as traffic, Waits(surviving, other) as waits:
        waits.wait_flowing()
        with traffic.failure([host], KAFKA, STORE, *roles):
            traffic.timeline.announce(situation)
            fault(host)
            waits.move()
            waits.wait_flowing()
            traffic.wait_flowing()
            if host in GATEWAYS:
                wait_for("the will of a client of the lost gateway", lambda: "left" in waits.wills)
            # The alert fires after a minute, which one of the cases waits for.
            wait_for_alerts(host, "firing" if (fault, host) == (Host.unplug, H1) else "pending|firing")
            waits.wait_flowing()
            traffic.timeline.announce(waits.report("during the loss"))
            host.boot()
            wait_ready(*RECIPE)
        # A gateway that was cut off rejoins late, and its rebalance is part of the return.
        wait_for("both dispatchers", lambda: kafka.working_members("sluicemq-shares") == len(GATEWAYS))
        waits.wait_flowing()
        traffic.timeline.announce(waits.report("during the return", RETURN_GOAL))
        assert set(waits.wills) - {"moving"} == ({"left"} if host in GATEWAYS else set())
    assert {unit: unit.invocation() for unit in survivors} == survivors
    for unit in RECIPE:
        check_log(unit)
