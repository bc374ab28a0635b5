"""Trace switches, and the status of an edge's coordinator."""

from sluicemq.contracts.link.messages import Event, Query, Request
from sluicemq.contracts.trace_record import TraceSwitch


class TraceSwitched(Event, frozen=True):
    """A trace begins or ends."""

    switch: TraceSwitch
    seconds: float
    """How long it remains active; 0 ends it. A duration, because an edge's clock may be wrong."""


class RepeatTraces(Request, frozen=True):
    """Asks for a `TraceSwitched` for each active trace."""


class CoordinatorStatus(Event, frozen=True):
    """The answer to `GetCoordinatorStatus`."""

    node: str
    router_failure: str | None = None
    """Why the coordinator's `router` check fails."""


class GetCoordinatorStatus(Query[CoordinatorStatus], frozen=True):
    """A remote edge asks at its start, and periodically while no `LeaseRenewed` brings the answer."""
