"""A planned failover, after which the old primary stays up. test_host_loss.py has the unplanned ones."""

import pytest

from tests.chaos.history import STORE
from tests.hosts.commands import wait_for
from tests.hosts.sentinel import SENTINEL, settled_primary
from tests.hosts.traffic import checked_traffic
from tests.hosts.units import MINIMAL, SINK, run_only, wait_ready

pytestmark = [pytest.mark.hosts, pytest.mark.timeout(1800)]


def test_a_failover_under_sentinel(results):
    run_only(*MINIMAL)
    old, invocations = settled_primary(), [unit.invocation() for unit in MINIMAL]
    with checked_traffic(results) as traffic, traffic.failure([old], STORE):
        old.sh(f"{SENTINEL} failover sluicemq")
        wait_for("another primary", lambda: settled_primary() is not old)
        stored = SINK.metric("sluicemq_sink_stored_total")
        wait_for("the sink to write there", lambda: SINK.metric("sluicemq_sink_stored_total") > stored)
        wait_ready(*MINIMAL)
    assert [unit.invocation() for unit in MINIMAL] == invocations
