"""The cluster overview, nodes, routers, sinks, integrations and historical statistics."""

import time
from dataclasses import replace
from http import HTTPStatus
from typing import Annotated

from fastapi import APIRouter, Query
from pydantic import BaseModel, Field

from admin.api.caller import Operator, Viewer
from admin.api.dependencies import NeedsCluster, NeedsStatistics
from admin.api.path_names import PathName
from admin.api.problems import ProblemError
from admin.cluster.integrations import IntegrationSummary, integrations_of
from admin.cluster.nodes import Node, RouterDetails, nodes_of, router_of
from admin.cluster.overview import Overview, SinkSummary, sinks_of
from admin.cluster.recent import Sample
from admin.cluster.routers import RouterInstance, routers_of
from admin.cluster.states import ALIVE
from sluicemq.identity.errors import InvalidError

_HOUR_MS = 3_600_000
_STEPS = 120
"""The default number of points in a series."""
_MAX_STEPS = 2_000
_MIN_STEP_SECONDS = 60
_LATEST_MS = 2**52  # as a step in seconds too, it fits the databases' 64-bit integers

router = APIRouter(tags=["cluster"])


class Series(BaseModel):
    """A time series of one counter on one node."""

    node: str
    counter: str
    points: list[tuple[int, int, int]]
    """For each step: its start in Unix ms, the last value and the increase."""


class Statistics(BaseModel):
    """Counters over time."""

    from_ms: int
    to_ms: int
    step_ms: int
    series: list[Series]


class DrainRequest(BaseModel):
    """The pace of a drain."""

    rate: Annotated[float, Field(ge=0.01, le=1e6)] = 100.0
    """Clients to disconnect per second."""


class Counted(BaseModel):
    """The nodes and counters that have statistics."""

    nodes: list[str]
    counters: list[str]


@router.get("/overview")
def show_overview(_: Viewer, cluster: NeedsCluster) -> Overview:
    """Show the cluster's key figures and warnings."""
    return cluster.overview()


@router.get("/overview/recent")
def list_recent_samples(_: Viewer, cluster: NeedsCluster) -> list[Sample]:
    """List the key figures of the last 15 minutes, or since this admin server started; oldest first."""
    return cluster.recent.all()


@router.get("/nodes")
def list_nodes(_: Viewer, cluster: NeedsCluster) -> list[Node]:
    """List the gateways, edges and coordinators. Unresponsive ones stay listed until they are removed."""
    return nodes_of(cluster.states.view)


@router.get("/nodes/{node}")
def show_node(node: PathName, _: Viewer, cluster: NeedsCluster) -> Node:
    """Show a node."""
    for found in nodes_of(cluster.states.view):
        if found.node == node:
            return found
    raise ProblemError(HTTPStatus.NOT_FOUND, f"unknown node {node!r}: `/nodes` lists the known nodes")


@router.delete("/nodes/{node}", status_code=HTTPStatus.NO_CONTENT)
def forget_node(node: PathName, _: Operator, cluster: NeedsCluster) -> None:
    """Remove an unresponsive or stopped node from the list."""
    if show_node(node, _, cluster).state == ALIVE:
        raise ProblemError(HTTPStatus.CONFLICT, f"{node} is running: stop it first")
    cluster.forget_node(node)


@router.put("/nodes/{node}/drain", status_code=HTTPStatus.ACCEPTED)
def drain_node(node: PathName, given: DrainRequest, _: Operator, cluster: NeedsCluster) -> None:
    """Send a node's clients elsewhere. Its `drain_rate` and `connections` show the progress."""
    cluster.drain(node, given.rate)


@router.delete("/nodes/{node}/drain", status_code=HTTPStatus.ACCEPTED)
def cancel_drain(node: PathName, _: Operator, cluster: NeedsCluster) -> None:
    """Let a node accept clients again."""
    cluster.drain(node, None)


@router.get("/router")
def show_router(_: Viewer, cluster: NeedsCluster) -> RouterDetails:
    """Show the active router."""
    return replace(router_of(cluster.states.view), table=cluster.table())


@router.get("/routers")
def list_routers(_: Viewer, cluster: NeedsCluster) -> list[RouterInstance]:
    """List the active router and its standbys."""
    return routers_of(cluster.states.view)


@router.delete("/routers/{name}", status_code=HTTPStatus.NO_CONTENT)
def forget_router(name: PathName, _: Operator, cluster: NeedsCluster) -> None:
    """Remove a retired router from the list."""
    cluster.forget_router(name)


@router.get("/sinks")
def list_sinks(_: Viewer, cluster: NeedsCluster) -> list[SinkSummary]:
    """List the sinks with their failing checks."""
    return sinks_of(cluster.states.view)


@router.delete("/sinks/{name}", status_code=HTTPStatus.NO_CONTENT)
def forget_sink(name: PathName, _: Operator, cluster: NeedsCluster) -> None:
    """Remove a retired sink from the list."""
    cluster.forget_sink(name)


@router.get("/integrations")
def list_integrations(_: Viewer, cluster: NeedsCluster) -> list[IntegrationSummary]:
    """List the bridges, webhooks and Kafka integrations, with their workers, backlog and last error."""
    return integrations_of(cluster.states.view)


@router.delete("/integrations/{name}", status_code=HTTPStatus.NO_CONTENT)
def forget_integration(name: PathName, _: Operator, cluster: NeedsCluster) -> None:
    """Remove a retired integration from the list. Its waiting messages are kept."""
    cluster.forget_integration(name)


@router.get("/statistics")
def show_statistics(
    _: Viewer,
    store: NeedsStatistics,
    counter: Annotated[list[str], Query(description="Counter name; repeatable.", min_length=1)],
    from_: Annotated[
        int | None, Query(alias="from", ge=0, description="Start in Unix ms; default: an hour before `to`.")
    ] = None,
    to: Annotated[int | None, Query(ge=0, le=_LATEST_MS, description="End in Unix ms; default: now.")] = None,
    step: Annotated[
        int | None, Query(ge=_MIN_STEP_SECONDS, le=_LATEST_MS, description="Step in seconds.")
    ] = None,
    node: Annotated[str | None, Query(description="Node id; default: all nodes.")] = None,
) -> Statistics:
    """Show counters over time. Gateways report them once a minute."""
    to_ms = round(1000 * time.time()) if to is None else to
    from_ms = max(0, to_ms - _HOUR_MS) if from_ is None else from_
    if from_ms >= to_ms:
        raise InvalidError("`from` is not before `to`: give both in Unix milliseconds")
    seconds = max(_MIN_STEP_SECONDS, (to_ms - from_ms) // 1000 // _STEPS) if step is None else step
    if (to_ms - from_ms) > _MAX_STEPS * seconds * 1000:
        raise InvalidError(f"the range has more than {_MAX_STEPS} steps: increase `step` or shorten it")
    series = []
    for name in dict.fromkeys(counter):
        by_node: dict[str, list[tuple[int, int, int]]] = {}
        for point in store.points(name, from_ms, to_ms, seconds * 1000, node):
            by_node.setdefault(point.node, []).append((point.at_ms, point.value, point.increase))
        series += [Series(node=node_id, counter=name, points=points) for node_id, points in by_node.items()]
    return Statistics(from_ms=from_ms, to_ms=to_ms, step_ms=seconds * 1000, series=series)


@router.get("/statistics/counters")
def list_counters(_: Viewer, store: NeedsStatistics) -> Counted:
    """List the nodes and counters that have statistics."""
    return Counted(nodes=store.nodes(), counters=store.counters())
