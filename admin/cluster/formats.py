"""Which components keep a cluster from writing the newest format (`sluicemq.contracts.record_format`); pure."""

from collections.abc import Iterator

from admin.cluster.states import ALIVE, STOPPED, StateView
from admin.formatting import node_kind
from sluicemq.contracts.record_format import NEWEST_FORMAT, format_in
from sluicemq.contracts.state_record import EDGE, SESSION_SINK


def old_components(view: StateView, needed: int = NEWEST_FORMAT) -> dict[str, str]:
    """The liveness by name of those that do not know a format, unless they have stopped. A frozen one may resume."""
    return {name: liveness for name, format, liveness in _components(view) if format < needed}


def format_problem(view: StateView) -> str | None:
    """The rest of a sentence about the cluster, if an operator has to act."""
    written = format_in(view.settings)
    if running := [name for name, liveness in old_components(view, written).items() if liveness == ALIVE]:
        return (
            f"writes records that an older release skips, so messages are lost: upgrade {', '.join(running)}"
        )
    if written == NEWEST_FORMAT or old_components(view) or not any(_components(view)):
        return None
    return f"still writes format {written}: finish its upgrade with `sluicemq cluster upgrade`"


def _components(view: StateView) -> Iterator[tuple[str, int, str]]:
    """Edges and the other sinks read neither the persisted log nor the session store."""
    for node, seen in view.gateways():
        if seen.liveness != STOPPED and node.role != EDGE:
            yield f"{node_kind(node.role)} {node.node}", node.record_format, seen.liveness
    for router, seen in view.routers():
        if seen.liveness != STOPPED:
            yield f"router {router.router_id}".strip(), router.record_format, seen.liveness
    for sink, seen in view.sinks():
        if seen.liveness != STOPPED and sink.name == SESSION_SINK:
            yield f"sink {sink.name}", sink.record_format, seen.liveness
