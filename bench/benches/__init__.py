"""The benchmarks: one module each, with a function from the environment to a result."""

from collections.abc import Callable

from bench.benches.administration import measure_administration
from bench.benches.aged_logs import measure_aged_logs
from bench.benches.applications import measure_applications
from bench.benches.authentication import measure_authentication
from bench.benches.backup import measure_backup
from bench.benches.connections import measure_connections
from bench.benches.delivered import measure_delivered, measure_delivered_edges, measure_delivered_fan_in
from bench.benches.delivered_everyday import measure_delivered_everyday
from bench.benches.disk import measure_disk
from bench.benches.distant_kafka import measure_distant_kafka
from bench.benches.edge_start import measure_edge_start
from bench.benches.fanout import measure_fanout
from bench.benches.fleet import measure_fleet
from bench.benches.fleet_growth import measure_fleet_growth
from bench.benches.gateway_scaling import measure_gateway_scaling
from bench.benches.ingest import measure_ingest
from bench.benches.intake import measure_intake
from bench.benches.integrations import measure_integrations
from bench.benches.latency import measure_latency
from bench.benches.many_edges import measure_many_edges
from bench.benches.offline import measure_offline
from bench.benches.overload import measure_overload
from bench.benches.payloads import measure_payloads
from bench.benches.presence import measure_presence
from bench.benches.reconnect import measure_reconnect
from bench.benches.remote_edge import measure_remote_edge
from bench.benches.replay import measure_replay
from bench.benches.retained import measure_retained
from bench.benches.router import measure_router
from bench.benches.router_failover import measure_router_failover, measure_router_failover_large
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
    "integrations": measure_integrations,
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
    "overload": measure_overload,
    "intake": measure_intake,
    # Those that need an idle stack run before those that leave a backlog.
    "latency": measure_latency,
    "gateway-scaling": measure_gateway_scaling,
    "remote-edge": measure_remote_edge,
    "connections": measure_connections,
    "retained": measure_retained,
    "fanout": measure_fanout,
    "ingest": measure_ingest,
    "router": measure_router,
    "router-failover": measure_router_failover,
    "source": measure_source,
    "payloads": measure_payloads,
    "spool": measure_spool,
    "router-failover-large": measure_router_failover_large,
    "routes": measure_routes,
    "replay": measure_replay,
    "offline": measure_offline,
    "backup": measure_backup,
    "aged-logs": measure_aged_logs,
    "edge-start": measure_edge_start,
    "many-edges": measure_many_edges,
    "authentication": measure_authentication,
    "presence": measure_presence,
    "administration": measure_administration,
    "applications": measure_applications,
    "disk": measure_disk,
    "soak": measure_soak,
}
"""All benches by name."""

ALIASES = {
    "archive": "replay",
    "authorization": "authentication",
    "backlog": "offline",
    "filters": "routes",
    "hooks": "router",
    "junk": "overload",
    "latency-large": "routes",
    "observing": "administration",
    "persistent": "delivered",
    "triggers": "router",
}
"""Released names, and the nearest bench."""

ONLY_BY_NAME = ("fleet", "fleet-growth", "soak")
"""The benches that a run of all leaves out."""
