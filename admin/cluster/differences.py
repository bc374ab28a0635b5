"""The settings in which running components differ from the cluster's record, or from one another; pure."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping

from admin.cluster.states import ALIVE, StateView
from admin.formatting import first_few
from sluicemq.configuration.cluster_settings import (
    COMPARED,
    COMPARED_ON_COORDINATORS,
    PROVIDERS,
    default_text,
)
from sluicemq.contracts.cluster_settings import (
    APPLICATION_CLIENTS,
    BINDING,
    MAY_DIFFER,
    STORE,
    quoted,
    shortened,
)
from sluicemq.contracts.state_record import COORDINATOR, EDGE

Difference = tuple[str, str, str]
"""A setting's name, the kind of difference, and the rest of a sentence that begins with the name."""

EMPTIED_SECONDS = 3_600
"""How long an emptied store is reported."""


def differences(view: StateView) -> Iterator[Difference]:
    """One for each setting that differs, however many nodes there are."""
    for name in BINDING:
        yield from _from_record(view, name)
    for name in COMPARED:
        if (recorded := view.settings.get(name)) is None or recorded.value != MAY_DIFFER:
            yield from _between_nodes(view, name, f"run `sluicemq cluster set {name} {MAY_DIFFER}`")
    store = view.settings.get(STORE)
    if store and store.emptied_at_ms and view.wall_clock() - store.emptied_at_ms / 1_000 < EMPTIED_SECONDS:
        yield (
            STORE,
            "emptied",
            f"names a store that was found empty: {store.location}. The sink rebuilds it from Kafka;"
            " queued messages older than Kafka's retention are lost",
        )


def running_values(view: StateView, name: str) -> dict[str, list[str]]:
    """The running components that report a setting, by its value."""
    found = defaultdict(list)
    for who, value in _store_ids(view) if name == STORE else _node_values(view, name):
        if value is not None:
            found[value].append(who)
    return dict(found)


def listed(values: Mapping[str, list[str]]) -> str:
    """Such as `'a' on gw1, gw2; unset on gw3`."""
    ordered = sorted(values.items(), key=lambda pair: len(pair[1]))  # the odd ones first
    return first_few([f"{quoted(value)} on {first_few(nodes)}" for value, nodes in ordered], "; ")


def _from_record(view: StateView, name: str) -> Iterator[Difference]:
    if (recorded := view.settings.get(name)) is None:
        yield from _between_nodes(view, name, "restart the nodes with the right one")
        return
    values = running_values(view, name)
    values.pop(shortened(recorded.value), None)
    if values:
        yield (
            name,
            "differs",
            f"is {recorded} in the cluster, but {listed(values)}: correct it and restart them",
        )
    if name == STORE and view.own_store_id not in (None, recorded.value):
        yield (
            name,
            "administration",
            f"is {recorded} in the cluster, but this administration reads another store,"
            " so its counts of queued messages are wrong: correct it and restart the administration",
        )


def _between_nodes(view: StateView, name: str, alternative: str) -> Iterator[Difference]:
    if len(values := running_values(view, name)) > 1:
        yield name, "differs", f"differs: {listed(values)}. Use one value, or {alternative}"


def _store_ids(view: StateView) -> Iterable[tuple[str, str | None]]:
    nodes = [(state.node, state.store_id) for state in view.running_nodes()]
    return nodes + [(state.name, state.store_id) for state, seen in view.sinks() if seen.liveness == ALIVE]


def _node_values(view: StateView, name: str) -> Iterator[tuple[str, str | None]]:
    other_role = EDGE if name in COMPARED_ON_COORDINATORS else COORDINATOR
    for state in view.running_nodes():
        if state.role == other_role:
            continue
        if name == PROVIDERS:
            yield state.node, ",".join(state.authentication.providers)
        elif name == APPLICATION_CLIENTS and state.authentication.source == "environment":
            continue  # its providers state each client's type
        elif state.settings is not None:
            yield state.node, state.settings.get(name, default_text(name))
