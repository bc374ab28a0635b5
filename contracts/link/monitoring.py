"""Trace switches and the cluster status that an edge reports."""

from __future__ import annotations

from contracts.link.messages import Event, Query
from contracts.state_record import RouterSeen
from contracts.trace_record import TraceSwitch


class TraceSwitched(Event, frozen=True):
    """A trace begins or ends."""

    switch: TraceSwitch
    seconds: float
    """How long it remains active; 0 ends it. A duration, because an edge's clock may be wrong."""


class RouterStatus(Event, frozen=True):
    """What the coordinator's probes show."""

    router: RouterSeen
    has_answered: bool
    waiting_for: float | None
    """The age in seconds of the oldest unanswered probe."""


class GetRouterStatus(Query[RouterStatus], frozen=True):
    """Asked for each status report."""
