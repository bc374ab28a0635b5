"""Two instances of sluicemq-edge@ behind HAProxy, which balances by source address."""

import socket

import pytest

from bench.load import packets
from tests.chaos.history import Node
from tests.hosts import certificates, network
from tests.hosts.commands import wait_for
from tests.hosts.logs import check_log
from tests.hosts.recipe import H3, PASSWORD, follow
from tests.hosts.traffic import BALANCERS, checked_traffic
from tests.hosts.units import MINIMAL, Unit, run_only, wait_ready

pytestmark = [pytest.mark.hosts, pytest.mark.timeout(1800)]

EDGES = Unit(H3, "edge@10"), Unit(H3, "edge@11")
ACCEPTED = "sluicemq_gateway_clients_accepted_total"


def edge_of(source, running):
    """The edge that accepts a client from this address."""
    before = {edge: edge.metric(ACCEPTED) for edge in running}
    try:
        with (
            socket.create_connection((H3.address, 8883), 30, (source, 0)) as plain,
            certificates.client_context().wrap_socket(plain, server_hostname=H3.address) as client,
        ):
            client.sendall(packets.connect(source, login=("DEVICE", PASSWORD)))
            assert packets.is_accepted(client.recv(packets.CONNACK_BYTES))
    except OSError as error:
        raise AssertionError(f"{source} cannot connect: {error}") from None
    [edge] = (edge for edge in running if edge.metric(ACCEPTED) > before[edge])
    return edge


def test_an_address_keeps_its_edge_while_that_is_ready(results):
    def placement(running=EDGES):
        return [edge_of(source, running) for source in sources]

    run_only(*MINIMAL)
    sources = network.add_client_addresses(16)
    certificates.issue(H3)
    follow("Certificate and load balancer", H3)
    follow("An edge for each core", H3)
    wait_ready(*EDGES)
    wait_for("both edges to get clients", lambda: set(placement()) == set(EDGES))
    usual = placement()
    assert placement() == usual

    EDGES[0].systemctl("stop")
    wait_for("the other edge to take all", lambda: placement(EDGES[1:]))
    EDGES[0].systemctl("start")
    wait_for("the addresses to return", lambda: placement() == usual)

    with checked_traffic(results, BALANCERS | {H3.name: Node(H3.address, 8883)}, is_roaming=False):
        assert sum(edge.metric("sluicemq_gateway_connections") for edge in EDGES)
    for edge in EDGES:
        check_log(edge)
