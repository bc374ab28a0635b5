"""All hosts lose power under traffic. The cluster must return without an operator."""

import pytest

from tests.chaos.history import ROLES
from tests.hosts.commands import wait_for
from tests.hosts.logs import check_log
from tests.hosts.recipe import H1, H2, H3, SERVICES
from tests.hosts.traffic import checked_traffic
from tests.hosts.units import RECIPE, run_only, wait_ready

pytestmark = [pytest.mark.hosts, pytest.mark.timeout(1800)]

ORDER = H1, H2, H3, SERVICES
"""With its reverse, each host starts once before and once after each other one."""


@pytest.mark.parametrize("order", [ORDER, ORDER[::-1]], ids=["gateways-first", "gateways-last"])
def test_all_hosts_reboot(results, order):
    run_only(*RECIPE)
    with checked_traffic(results) as traffic, traffic.failure(order, *ROLES):
        for host in order:
            host.unplug()
        for host in order:
            traffic.timeline.announce(f"Booting {host.name}")
            host.boot()
            for unit in RECIPE:
                if unit.host is host:  # It must have tried to start without the later hosts.
                    wait_for(f"{unit} to start", unit.has_tried_to_start)
        wait_ready(*RECIPE)
    for unit in RECIPE:
        check_log(unit)
