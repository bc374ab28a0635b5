"""Renewing the gateways' certificate as the recipe says."""

import pytest

from tests.hosts.certificates import issue, served_by
from tests.hosts.commands import wait_for
from tests.hosts.recipe import GATEWAYS, follow
from tests.hosts.traffic import checked_traffic
from tests.hosts.units import MINIMAL, run_only

pytestmark = [pytest.mark.hosts, pytest.mark.timeout(1800)]


def test_a_renewed_certificate_disconnects_nobody(results):
    run_only(*MINIMAL)
    with checked_traffic(results, is_roaming=False) as traffic:
        renewed = issue(*GATEWAYS)
        follow("Renewing the certificate", *GATEWAYS)
        wait_for(
            "the new certificate", lambda: {served_by(host.address) for host in GATEWAYS} == {renewed}, 30
        )
        traffic.wait_flowing()
        assert traffic.disconnected() == []
