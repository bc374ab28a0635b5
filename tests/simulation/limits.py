"""The product's internal pages and batches, and sizes at which a seed's few messages exceed them."""

import sys

from sluicemq.contracts.read_ahead import ReadAheadBudget
from sluicemq.contracts.record_sizes import MAX_PUBLISH_RECORD_BYTES

_RESERVED = "sluicemq.contracts.read_ahead:RESERVED_BYTES"
_BUDGET = 8_000
"""Bytes for all queues of a node, with a tiny `_RESERVED`. The setting allows no less than 1 MiB."""
_HISTORY_BYTES = "edge.gateway.subscriptions.history_room:_MAX_BYTES"
_HISTORY_MS = "edge.gateway.matching.history:PUBLISH_MS"
TINY = {
    "sluicemq.contracts.link.retained:MAX_PAGE_BYTES": (600,),
    "coordinator.delayed.scheduler:_BATCH_MESSAGES": (1, 3),
    "coordinator.forwarding.catch_up:_SLICE": (10, 50),
    "coordinator.forwarding.deferred:MAX_BYTES": (2_000,),
    "coordinator.forwarding.loading:_BATCH": (1, 2),
    "coordinator.forwarding.paging:_SMALLEST_PAGE": (1_000,),
    "coordinator.forwarding.ranges:_FOLLOWED": (5,),
    "coordinator.forwarding.ranges:_SCAN_BYTES": (4_000,),
    "coordinator.forwarding.recent_records:MAX_BYTES": (1, 10_000),
    "coordinator.forwarding.stream:FRAGMENT_BYTES": (200,),
    "coordinator.forwarding.stream:PAGE_BYTES": (1_500,),
    "coordinator.intake.reader:_BATCH": (8, 20),  # With less for each transaction, an edge's records pile up.
    "coordinator.publishing.fenced_writer:_BATCH": (1, 3),
    "coordinator.publishing.route_pruner:_PRUNED_AT_ONCE": (1,),
    "coordinator.retained.cursor:_AT_ONCE": (1,),
    "coordinator.shares.parked:REMEMBERED_BYTES": (1, 2_000),
    "coordinator.sessions.returns.reader:PORTION": (2, 7),
    "coordinator.sessions.transactions:_ACKED": (2,),
    "coordinator.shares.parked:PORTION": (2, 7),
    "edge.gateway.delivery.devices.buffer:WINDOW_MESSAGES": (4, 16),
    "edge.gateway.subscriptions.work_queue:BATCH": (5, 30),
    "sluicemq.kafka_io.groups.worker:BATCH": (5, 30),
    "sluicemq.kafka_io.ranges:_BATCH": (3,),
    "sinks.persisted.folding:CHUNK_CHANGES": (3, 10),
    "sinks.persisted.folding:STEP_RECORDS": (4, 15),
    "sluicemq.stores.port:PAGE_BYTES": (1_500, 6_000),
    # New entries come last, so that seeds keep their choices of the others.
    "coordinator.sessions.ownership:MOST_EFFECTS": (3,),
    "coordinator.sessions.ownership:MOST_WILL_BYTES": (100,),
    _RESERVED: (500,),
    "coordinator.background_reads:_MOST_TOGETHER": (2,),
    "coordinator.forwarding.searches:_FIRST_SPAN": (5,),
    "edge.gateway.connections.full_window:_SLOWEST_RATE": (2,),
    "edge.gateway.publish.router_lag:MAX_UNROUTED": (8_000, 40_000),
    "coordinator.forwarding.ranges:_SEARCHED": (20,),
    "coordinator.shares.parked:_LOGGED_SPAN": (10,),
    _HISTORY_BYTES: (2_000, 6_000),
    _HISTORY_MS: (20_000,),
    "edge.gateway.delivery.copy_checks:_QUERY_CHARACTERS": (1, 40),
    "edge.gateway.delivery.copy_checks:_REMEMBERED": (0, 2),
    "coordinator.retained.ordered_copies:_PATIENCE": (0.05,),
}
_SELDOM = {
    "full_sockets": {
        "tests.simulation.machine.sockets:_BUFFER_BYTES": 150,
        "edge.gateway.connections.unsent:WRITE_BYTES": 100,
    },
    "wrapping_ids": {"sluicemq.contracts.persisted_record:_PACKET_IDS": 31},
    # A second new subscriber of a filter then no longer fits into a publish's header.
    "full_headers": {
        "coordinator.subscriptions.pending_routes:_ROW_BYTES": MAX_PUBLISH_RECORD_BYTES // 2,
        "coordinator.subscriptions.pending_routes:_LISTED_BYTES": MAX_PUBLISH_RECORD_BYTES // 2,
    },
    # Each payload is one that an edge caches, the intake has several consumers, heartbeats gather, and each downlink
    # has its own round of a proof.
    "like_many_edges": {
        "sluicemq.contracts.link.pages:_SMALLEST_SINGLE": 1,
        "coordinator.intake.consumers:_SOURCES_PER_CONSUMER": 2,
        "coordinator.intake.reader:_GATHER_SECONDS_PER_SOURCE": 1.0,
        "sluicemq.kafka_io.drain_barrier:_DOWNLINKS_PER_ROUND": 1,
        "sluicemq.kafka_io.drain_barrier:UNKNOWN_PER_MARKER": 1,
    },
    # The third new persistent subscriber of a filter waits for the router's next table.
    "crowded_filters": {
        "coordinator.subscriptions.requests:_CROWD_BYTES": 300,
        "edge.gateway.subscriptions.crowds:_CREDIT_BYTES": 1,
        "edge.gateway.subscriptions.crowds:_CHECKED_BYTES": 1,
    },
}
"""These slow all traffic down, so few seeds have them. The names are traits of those seeds."""
_SELDOM_SHARE, _USEFUL_SHARE = 0.08, 0.6
_USEFUL_WITH = {"wrapping_ids": {"forgotten_acknowledgements"}}
"""Seeds with these features have the trait more often. By chance the two would meet once in 200 seeds."""
_POLLED = "sluicemq.kafka_io.ranges:_BATCH"
_PACKAGES = (
    "coordinator",
    "edge.gateway",
    "sinks",
    "sluicemq.contracts",
    "sluicemq.kafka_io",
    "sluicemq.stores",
)


def choose(random, features):
    """None, some or nearly all of them."""
    share = random.choice((0.0, 0.3, 0.3, 0.8))
    chosen = {name: random.choice(sizes) for name, sizes in TINY.items() if random.random() < share}
    # A scan of the log is never shorter than one poll. Otherwise each would pay for hundreds of unused records.
    if any(name.startswith("coordinator.forwarding.ranges:") for name in chosen):
        chosen[_POLLED] = TINY[_POLLED][0]
    # A client repeats a refused change until the history has room again, which must happen before the seed ends.
    if _HISTORY_BYTES in chosen:
        chosen[_HISTORY_MS] = TINY[_HISTORY_MS][0]
    for trait, sizes in _SELDOM.items():
        is_useful = not _USEFUL_WITH.get(trait, set()).isdisjoint(features)
        if random.random() < (_USEFUL_SHARE if is_useful else _SELDOM_SHARE):
            chosen |= sizes
    return chosen


def traits_of(chosen):
    return [trait for trait, sizes in _SELDOM.items() if sizes.keys() <= chosen.keys()]


def apply(limits):
    """Change each constant in its module, and in those that have imported it."""
    modules = [vars(module) for name, module in list(sys.modules.items()) if name.startswith(_PACKAGES)]
    if _RESERVED in limits:
        ReadAheadBudget.max_bytes = property(lambda _: _BUDGET, lambda *_: None)
    for place, size in limits.items():
        home, name = place.split(":")
        usual = getattr(sys.modules[home], name)
        setattr(sys.modules[home], name, size)
        # Equal small numbers are one object, so a private name is left alone elsewhere.
        for variables in () if name.startswith("_") else modules:
            if variables.get(name) is usual:
                variables[name] = size
