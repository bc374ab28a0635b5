"""More impatient devices than a gateway can admit within their patience all get in, and harm nobody."""

import pytest
import uvloop

from admin.stack.embedded import StackOptions, embedded_stack
from bench.fleet.client import Retries
from bench.fleet.links import Listeners
from bench.fleet.storm import Storm, run_storm
from bench.load.connections import allow_files

pytestmark = [pytest.mark.system, pytest.mark.timeout(900)]

# The devices cost several times their patience in CPU alone, and retry at once. A gateway that starts every CONNECT
# then serves only clients that have left, on a much faster machine too.
STORM = Storm("storm", devices=5_000, limit=180, retries=Retries(patience=2.5, pause=(0.2, 1.0)))


def test_all_devices_of_a_storm_get_in_and_connected_clients_are_unharmed(tmp_path):
    # The gateway inherits the limit, and also holds sockets that were given up.
    allow_files(3 * STORM.devices)
    with embedded_stack(StackOptions(tmp_path, gateways=1, default_partitions=1)) as stack:
        outcome = uvloop.run(run_storm(Listeners([stack.mqtt[0].port]), STORM))
        restarts = stack.restarts("gw1")

    assert outcome.violations == [], outcome
    assert outcome.bystander.pings > outcome.bystander.outstanding_pings
    assert restarts == 0
