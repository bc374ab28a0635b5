"""Gateways, edges and coordinators as processes of the stack."""

import sys
from collections.abc import Mapping
from dataclasses import dataclass

from admin.errors import UsageError
from admin.stack.ports import free_ports, require_free
from admin.stack.supervisor import Part
from sluicemq.contracts.cluster_settings import NO_STORE

LISTENING = "LISTENING"
"""Printed, followed by JSON, when a gateway accepts clients."""
ROUTED = "ROUTED"
"""Printed, followed by JSON, when a gateway's probes have returned through the router from every partition."""
COORDINATING = "COORDINATING"
"""Printed, followed by JSON, when a coordinator has started."""
SECONDS_TO_START = 600.0
"""A gateway is up in a second; its first probes wait for the router."""


@dataclass(frozen=True)
class MqttAddress:
    """Where a gateway accepts MQTT clients."""

    node: str
    host: str
    port: int
    """The TCP port."""
    websocket_port: int | None = None
    """None if WebSocket is disabled."""


def gateway_part(
    address: MqttAddress,
    kafka: str,
    store: str | None = None,
    settings: Mapping[str, str] | None = None,
    role: str = "combined",
) -> Part:
    """Describe a gateway.

    Args:
        address: Where it accepts clients.
        kafka: Bootstrap servers.
        store: The store's URL; it enables persistent sessions.
        settings: Extra settings, by environment variable (docs/configuration.md).
        role: `combined` or `edge`. An edge is not given the store.
    """
    command = [sys.executable, "-m", "sluicemq", "gateway", "--node", address.node, "--kafka", kafka]
    command += ["--role", role, "--listen", f"{address.host}:{address.port}"]
    if address.websocket_port is not None:
        command += ["--listen-ws", f"{address.host}:{address.websocket_port}"]
    environment = _environment(None if role == "edge" else store, settings)
    return Part(address.node, command, milestones=(LISTENING, ROUTED), environment=environment)


def coordinator_part(
    node: str, kafka: str, store: str | None = None, settings: Mapping[str, str] | None = None
) -> Part:
    """Describe a coordinator; the arguments are as for `gateway_part`."""
    command = [sys.executable, "-m", "sluicemq", "coordinator", "--node", node, "--kafka", kafka]
    return Part(node, command, milestones=(COORDINATING,), environment=_environment(store, settings))


def _environment(store: str | None, settings: Mapping[str, str] | None) -> dict[str, str]:
    environment = {
        "PYTHONUNBUFFERED": "1",
        "SLUICEMQ_STORE": NO_STORE,  # masks an inherited store
        **(settings or {}),
    }
    if store is not None:  # not on the command line, which everybody on the machine can read
        environment["SLUICEMQ_STORE"] = store
    return environment


def gateway_addresses(
    count: int, host: str, port: int, websocket_port: int, edges: int = 0
) -> list[MqttAddress]:
    """Free addresses for `gw1`, `gw2`, …, followed by `edge1`, `edge2`, ….

    Args:
        count: The number of combined gateways.
        host: Their listen address.
        port: The first of their consecutive TCP ports; 0 picks free ones.
        websocket_port: The same for MQTT over WebSocket.
        edges: The number of edges.

    Raises:
        UsageError: A port is in use, or those for TCP and for WebSocket overlap.
    """
    nodes = node_ids("gw", count) + node_ids("edge", edges)
    count = len(nodes)
    wanted = [first + index for first in (port, websocket_port) if first for index in range(count)]
    if len(set(wanted)) < len(wanted):
        raise UsageError(
            f"The TCP ports from {port} and the WebSocket ports from {websocket_port}"
            f" overlap: with {count} gateways keep them {count} apart."
        )
    for wanted_port in wanted:
        require_free(host, wanted_port, "--port" if port and 0 <= wanted_port - port < count else "--ws-port")
    free = iter([free_port for free_port in free_ports(2 * count) if free_port not in wanted])
    ports = [
        [first + index if first else next(free) for index in range(count)] for first in (port, websocket_port)
    ]
    return [MqttAddress(node, host, *pair) for node, *pair in zip(nodes, *ports, strict=True)]


def node_ids(kind: str, count: int) -> list[str]:
    """The ids of a stack's nodes of one kind, numbered from 1."""
    return [f"{kind}{number}" for number in range(1, count + 1)]
