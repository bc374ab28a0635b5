"""API metrics: request counts, request durations and rejected logins."""

import time
from collections.abc import Callable, Iterable
from http import HTTPStatus
from typing import override

from fastapi import FastAPI
from fastapi.routing import iter_route_contexts
from prometheus_client import Counter, Histogram
from prometheus_client.core import GaugeMetricFamily, Metric
from prometheus_client.registry import Collector
from starlette.routing import BaseRoute
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from admin.cluster.integrations import running_workers
from admin.cluster.states import ALIVE, STOPPED, StateView
from sluicemq.contracts.state_record import EDGE
from sluicemq.identity.database import Database
from sluicemq.telemetry.health import Failure
from sluicemq.telemetry.registry import process_registry

_METHODS = frozenset({"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"})
_OTHER = "other"
"""The label for unknown methods and routes, which bounds cardinality."""
_REJECTIONS = {HTTPStatus.UNAUTHORIZED: "password", HTTPStatus.TOO_MANY_REQUESTS: "limit"}
_LOGIN = "/session"
"""The suffix of the login route."""


class ApiMetrics:
    """The admin server's Prometheus registry and request metrics."""

    def __init__(self) -> None:
        self.registry = process_registry("admin")
        self._requests = Counter(
            "sluicemq_admin_requests",
            "HTTP requests by method, route template and status.",
            ["method", "route", "status"],
            registry=self.registry,
        )
        self._seconds = Histogram(
            "sluicemq_admin_request_duration_seconds",
            "Time from receiving a request to sending its response.",
            ["method", "route"],
            buckets=(0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0),
            registry=self.registry,
        )
        self._rejected = Counter(
            "sluicemq_admin_logins_refused",
            "Logins rejected for a wrong name or password, or by the rate limit.",
            ["reason"],
            registry=self.registry,
        )
        for reason in _REJECTIONS.values():
            self._rejected.labels(reason)

    def answered(self, method: str, route: str | None, status: int, seconds: float) -> None:
        """Record a completed request. `route` is the path template, or None if no route matched."""
        method = method if method in _METHODS else _OTHER
        route = route or _OTHER
        self._requests.labels(method, route, status).inc()
        self._seconds.labels(method, route).observe(seconds)
        if method == "POST" and route.endswith(_LOGIN) and (reason := _REJECTIONS.get(HTTPStatus(status))):
            self._rejected.labels(reason).inc()


class EdgeLinks(Collector):
    """The edges' links as the cluster sees them. An edge's own metrics are out of reach while its link is down."""

    def __init__(self, view: StateView) -> None:
        self._view = view

    @override
    def collect(self) -> Iterable[Metric]:
        family = GaugeMetricFamily(
            "sluicemq_admin_edge_link_up",
            "1 while an edge's reports arrive, 0 if they have ceased without a clean stop.",
            labels=["edge"],
        )
        for state, seen in self._view.gateways():
            if state.role == EDGE and seen.liveness != STOPPED:
                family.add_metric([state.node], seen.liveness == ALIVE)
        yield family


class IntegrationWorkers(Collector):
    """Shows that an integration has no worker, which the workers' own metrics cannot."""

    def __init__(self, view: StateView) -> None:
        self._view = view

    @override
    def collect(self) -> Iterable[Metric]:
        family = GaugeMetricFamily(
            "sluicemq_admin_integration_workers",
            "Workers that report an integration, including standbys.",
            labels=["integration"],
        )
        for name, workers in self._view.integrations().items():
            family.add_metric([name], len(running_workers(workers)))
        yield family


class MetricsMiddleware:
    """Middleware that records request metrics."""

    def __init__(self, app: ASGIApp, metrics: ApiMetrics) -> None:
        self._app = app
        self._metrics = metrics
        self._paths: dict[int, str | None] | None = (
            None  # keyed by id(route); routes live as long as the application
        )

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Pass a request on and record its status and duration."""
        if scope["type"] != "http":
            await self._app(scope, receive, send)
            return
        whole: FastAPI = scope["app"]  # a mounted application overwrites this entry
        began_at = time.perf_counter()
        status = int(HTTPStatus.INTERNAL_SERVER_ERROR)

        async def sent(message: Message) -> None:
            nonlocal status
            if message["type"] == "http.response.start":
                status = message["status"]
            await send(message)

        try:
            await self._app(scope, receive, sent)
        finally:
            path = self._path(whole, scope.get("route"))
            self._metrics.answered(scope["method"], path, status, time.perf_counter() - began_at)

    def _path(self, app: FastAPI, route: BaseRoute | None) -> str | None:
        """Return a route's full path template; `route.path` lacks the router's prefix."""
        if route is None:
            return None
        if self._paths is None:
            self._paths = {id(each.original_route): each.path for each in iter_route_contexts(app.routes)}
        return self._paths.get(id(route)) or getattr(route, "path", None)


def database_check(database: Database) -> Callable[[], Failure | None]:
    """Return a health check of the identity database."""

    def check() -> Failure | None:
        try:
            database.revisions()
        except Exception as error:  # drivers raise their own types
            return Failure(f"the identity database is unavailable: {type(error).__name__}")
        return None

    return check
