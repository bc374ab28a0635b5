"""What a seed chooses: a few features, a few faults, and the cluster's sizes and speeds.

Most things are left out of most seeds. Those that remain then meet often, which uniform choices would not achieve.
"""

from dataclasses import dataclass, replace
from random import Random

from sluicemq.contracts.sharing import Sharing
from tests.chaos.history import Limits
from tests.chaos.plan import SHARING, V5, ClientPlan
from tests.simulation import limits
from tests.simulation.cluster import Layout
from tests.simulation.faults import BACKGROUND, FAULTS
from tests.simulation.features import APPLICATION, FEATURES, will_watcher, witness
from tests.simulation.kafka.broker import Speed
from tests.simulation.tenants import TENANTS

_NODES = ((2, 1, 0), (2, 1, 0), (2, 0, 0), (1, 1, 0), (1, 2, 0), (1, 1, 1), (0, 2, 2), (3, 0, 0))
"""Gateways, edges and coordinators."""
_STRATEGIES = ("round_robin", "round_robin", "random", "sticky", "hash_topic", "hash_clientid", "local")
_ROLLOVERS = (2.0, 6.0, 60.0)
_CACHE_SHARE = 0.5
"""Of the seeds with a small store, those in which it is a cache, and the user has set no limit."""
_GROWING_SHARE = 0.1
_POWER_CUT_SHARE = 0.1
_TENANTS_SHARE = 0.1
_LOGINS_SHARE = 0.25
_IDENTIFIERS_SHARE = 0.5
_OFFLINE_SHARE = 0.5
_UPGRADE_SHARE = 0.2
"""Both are of the seeds with a spool."""
_QUEUED_BYTES = 120
"""For each message: a little more than it counts."""


@dataclass(frozen=True)
class Scenario:
    seed: int
    features: list[str]
    faults: list[str]
    """In their order. One ends before the next begins, because the guarantees are for one failure at a time."""
    background: list[str]
    """What goes on beside them, and must harm nobody."""
    plans: list[ClientPlan]
    layout: Layout
    limits: Limits
    tiny: dict[str, int]
    speed: Speed
    tenants: tuple[str, ...] = ()
    """Each of them has a client for every plan."""
    has_logins: bool = False
    """Whether clients have rules, and other logins use their ids (logins.py)."""

    @property
    def spooling_edge(self):
        return f"edge{self.layout.edges}" if "spool" in self.features else None

    @property
    def spooled_levels(self):
        return tuple(qos for plan in self.plans if plan.home for _, qos in plan.topics)

    def __str__(self):
        layout, speed = self.layout, self.speed
        stored = f"{layout.stored_limit} stored" if layout.stored_limit else f"{layout.cached} cached"
        return "\n".join(
            (
                f"Features: {', '.join(self.features)}{' for two tenants' if self.tenants else ''}"
                f"{', with other logins' if self.has_logins else ''}",
                f"Faults: {', '.join((*self.faults, *self.background, *limits.traits_of(self.tiny))) or 'none'}",
                f"Cluster: {layout.gateways} gateways, {layout.edges} edges, {layout.coordinators} coordinators,"
                f" {layout.partitions} partitions; Kafka's latency is {speed.latency * 1_000:g} ms",
                f"Limits: {stored}, {self.limits.in_flight} in flight, {self.limits.queued} queued,"
                f" and {len(self.tiny)} tiny pages or batches",
            )
        )


def scenario_of(seed):
    """Each choice has its own generator, so that a new feature or fault changes few of a seed's other choices."""

    def random(purpose):
        return Random(f"{seed} {purpose}")

    features = _some(FEATURES, random("features").choice((1, 2, 2, 3, 3)), random)
    queues = _limits(random("limits"))
    layout = _layout(random("layout"), features, queues)
    if queues.stored == Layout.cached or random("a cache").random() < _CACHE_SHARE:
        layout.stored_limit, layout.cached = None, queues.stored
        queues = replace(queues, stored=Limits().stored)
    possible = [name for name, fault in FAULTS.items() if fault.is_possible(layout)]
    weights = [FAULTS[name].weight for name in possible]
    faults = random("faults").choices(possible, weights, k=random("fault count").choice((0, 1, 1, 2, 2, 3)))
    if "spool" in features and random("offline_site").random() < _OFFLINE_SHARE:
        faults.append("offline_site")
    if random("power_cut").random() < _POWER_CUT_SHARE:
        faults.append("power_cut")
    if "spool" in features and random("upgrade").random() < _UPGRADE_SHARE:
        faults.append("upgrade")
    if random("grow").random() < _GROWING_SHARE:
        faults.append("grow")
    background = [name for name in BACKGROUND if random(name).random() < 0.35]
    plans = [plan for name in features for plan in FEATURES[name](random(f"plans of {name}"))]
    if any(plan.has_will for plan in plans):
        plans.append(will_watcher())
    plans = [replace(plan, home=f"edge{layout.edges}") if plan.home else plan for plan in plans]
    if random("identifiers").random() < _IDENTIFIERS_SHARE:
        plans = [replace(plan, has_identifiers=plan.version is V5) for plan in plans]
    tiny, speed = limits.choose(random("tiny"), features), _speed(random("speed"))
    queues = replace(queues, has_few_packet_ids="wrapping_ids" in limits.traits_of(tiny))
    tenants = TENANTS if random("tenants").random() < _TENANTS_SHARE else ()
    has_logins = random("logins").random() < _LOGINS_SHARE
    return Scenario(
        seed,
        features,
        faults,
        background,
        [*plans, witness()],
        layout,
        queues,
        tiny,
        speed,
        tenants,
        has_logins,
    )


def _some(names, count, random):
    return sorted(names, key=lambda name: random(name).random())[:count]


def _limits(random):
    if random.random() < 0.3:
        return Limits(stored=Layout.cached)
    in_flight = random.choice((5, 10, 1_000))
    return Limits(random.choice((8, 20, 20, Layout.cached)), in_flight, random.choice((20, 50, 10_000)))


def _layout(random, features, queues):
    gateways, edges, coordinators = random.choice(_NODES)
    settings = {
        "application_clients": f"{APPLICATION}.*",
        "presence": "presence" in features,
        "exclusive_subscriptions": True,
        "max_in_flight": queues.in_flight,
        "max_queued": queues.queued,
        "max_queued_bytes": queues.queued * _QUEUED_BYTES,
        "lease": random.choice((6.0, 15.0)),
        "share_strategy": random.choice(_STRATEGIES),
        "batch_delay": random.choice((0.0, 0.012, 0.1)),
    }
    partitions = random.choice((1, 2, 2, 4))
    sharing = random.choice((SHARING, SHARING, Sharing(), Sharing()))
    layout = Layout(
        gateways,
        edges + ("spool" in features),
        coordinators,
        partitions=partitions,
        settings=settings,
        sharing=sharing,
        stored_limit=queues.stored,
        sink_seconds=random.choice((0.5, 2.0, 5.0)),
        rollover_seconds=random.choice(_ROLLOVERS),
    )
    # Drawn last, so that the recorded seeds keep their other choices.
    settings["app_removal_delay"] = random.choice((0.5, 600.0))
    settings["drain_seconds"] = random.choice((0.0, 2.0))
    return layout


def _speed(random):
    """A seed has a hundredth of a real cluster's records, so each may cost a hundred times as much."""
    return Speed(
        latency=random.choice((0.0005, 0.002, 0.002, 0.005)),
        per_record=random.choice((20e-6, 200e-6, 0.002)),
        fetch_bytes=random.choice((1_000, 50 << 20)),
    )
