"""Names for what a seed has, by which a search selects its seeds."""

import itertools
from functools import cache

from sluicemq.formats.topics import parse_share
from tests.chaos.plan import SubscriberPlan
from tests.simulation.limits import traits_of as traits_of_limits
from tests.simulation.scenario import scenario_of

_WINDOW = "edge.gateway.delivery.devices.buffer:WINDOW_MESSAGES"
_PAGE = "sluicemq.contracts.link.retained:MAX_PAGE_BYTES"
_SMALL = 100
"""Messages. A seed's traffic overflows a queue below this limit."""
_SAMPLE = 20_000
"""Seeds in a row. If none of them has some traits, those probably exclude each other."""


def seeds_with(needs, first):
    """The seeds that have a trait of each set, from `first` on.

    Raises:
        LookupError: There are none.
    """
    latest = first
    for seed in itertools.count(first):
        if has_traits(seed, needs):
            latest = seed
            yield seed
        elif seed > latest + _SAMPLE:
            raise LookupError(f"no seed has {' and '.join(' or '.join(sorted(names)) for names in needs)}")


def has_traits(seed, needs):
    """Whether it has a trait of each set."""
    return all(not alternatives.isdisjoint(_traits_of_seed(seed)) for alternatives in needs)


@cache
def _traits_of_seed(seed):
    return tuple(traits_of(scenario_of(seed)))


def traits_of(scenario):
    """The names of its features and faults, and of what its cluster has."""
    layout, limits = scenario.layout, scenario.limits
    cluster = {
        "edges": layout.edges > 0,
        "several_coordinators": layout.gateways + layout.coordinators > 1,
        "several_gateways": layout.gateways > 1,
        "several_partitions": layout.partitions > 1,
        "frequent_rollovers": layout.rollover_seconds < 10,
        "rare_rollovers": layout.rollover_seconds >= 10,
        "small_window": limits.in_flight < _SMALL and _WINDOW in scenario.tiny,
        "spreading_shares": layout.settings["share_strategy"] in ("round_robin", "random"),
        "tenants": bool(scenario.tenants),
        "logins": scenario.has_logins,
        "identifiers": any(plan.has_identifiers for plan in scenario.plans),
        "no_faults": not scenario.faults,
        "small_pages": _PAGE in scenario.tiny,
        "several_faults": len(scenario.faults) > 1,
        "slow_leaving_member": any(map(_is_slow_leaving_member, scenario.plans)),
        "small_store": limits.stored < _SMALL,
        "small_cache": layout.cached < _SMALL,
        "small_queues": limits.queued < _SMALL,
    }
    present = (name for name, is_present in cluster.items() if is_present)
    return {
        *scenario.features,
        *scenario.faults,
        *scenario.background,
        *traits_of_limits(scenario.tiny),
        *present,
    }


def _is_slow_leaving_member(plan):
    is_member = isinstance(plan, SubscriberPlan) and parse_share(plan.filter) is not None
    return is_member and bool(plan.changes) and (plan.pause or 0) >= 0.5
