"""The benchmarks: one module each, with a function from the environment to a result."""

from collections.abc import Callable

from bench.benches.backlog import measure_backlog
from bench.benches.backup import measure_backup
from bench.benches.delivered import measure_delivered, measure_delivered_edges, measure_delivered_fan_in
from bench.benches.delivered_everyday import measure_delivered_everyday
from bench.benches.disk import measure_disk
from bench.benches.distant_kafka import measure_distant_kafka
from bench.benches.fleet import measure_fleet
from bench.benches.fleet_growth import measure_fleet_growth
from bench.benches.fsync import measure_fsync
from bench.benches.integrations import measure_integrations
from bench.benches.many_edges import measure_many_edges
from bench.benches.payloads import measure_payloads
from bench.benches.reconnect import measure_reconnect
from bench.benches.remote_edge import measure_remote_edge
from bench.benches.router_failover import measure_router_failover
from bench.benches.routes import measure_routes
from bench.benches.slow_kafka import measure_slow_kafka
from bench.benches.soak import measure_soak
from bench.benches.source import measure_source
from bench.benches.spool import measure_spool
from bench.benches.stack import measure_stack
from bench.benches.steadiness import measure_steadiness
from bench.environment import Environment
from bench.figures import Result

ON_DELIVERY_STACK: dict[str, Callable[[Environment], Result]] = {
    "steadiness": measure_steadiness,
    "delivered": measure_delivered,
    "delivered-fan-in": measure_delivered_fan_in,
    "delivered-edges": measure_delivered_edges,
    "fsync": measure_fsync,
    "integrations": measure_integrations,
    "backlog": measure_backlog,
}
"""The benches that share `Environment.delivery_stack`. Each warms it up for the next."""

BENCHES: dict[str, Callable[[Environment], Result]] = {
    **ON_DELIVERY_STACK,
    "delivered-everyday": measure_delivered_everyday,
    "distant-kafka": measure_distant_kafka,
    "reconnect": measure_reconnect,
    "fleet": measure_fleet,
    "fleet-growth": measure_fleet_growth,
    "stack": measure_stack,
    "slow-kafka": measure_slow_kafka,
    "remote-edge": measure_remote_edge,
    "router-failover": measure_router_failover,
    "source": measure_source,
    "payloads": measure_payloads,
    "spool": measure_spool,
    "routes": measure_routes,
    "backup": measure_backup,
    "many-edges": measure_many_edges,
    "disk": measure_disk,
    "soak": measure_soak,
}
"""All benches by name."""


ONLY_BY_NAME = ("fleet", "fleet-growth", "soak")
"""The benches that a run of all leaves out."""
