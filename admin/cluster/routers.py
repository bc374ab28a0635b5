"""The list of routers as the API and `sluicemq status` show it; pure."""

from dataclasses import dataclass

from admin.cluster.states import ALIVE, UNRESPONSIVE, StateView
from sluicemq.contracts.state_record import FailingCheck

SUPERSEDED = "superseded"
"""The state of a router whose last report claims the role that another has taken since."""


@dataclass(frozen=True)
class RouterInstance:
    """One router, active or not."""

    router_id: str
    is_active: bool
    """True for at most one."""
    state: str
    """As in `tbmq.sys.state`, or `silent` or `superseded`."""
    seen_ms_ago: int
    started_at_ms: int
    version: str
    takeovers: int
    failing: tuple[FailingCheck, ...]


def routers_of(view: StateView) -> list[RouterInstance]:
    """All routers, by id."""
    active = view.active_router()
    found = []
    for router, seen in view.routers():
        is_active = active is not None and active[0].router_id == router.router_id
        state = UNRESPONSIVE if seen.liveness == UNRESPONSIVE else router.state
        if seen.liveness == ALIVE and router.is_active and not is_active and state != "starting":
            state = SUPERSEDED
        found.append(
            RouterInstance(
                router.router_id,
                is_active,
                state,
                round(1000 * seen.seconds_ago),
                router.started_at_ms,
                router.version,
                router.takeovers,
                router.failing,
            )
        )
    return found
