"""The FastAPI application. Its schema is at `/api/v1/openapi.json` and its reference at `/api/v1/docs`."""

from importlib.metadata import version

from fastapi import APIRouter, Depends, FastAPI, Response

from admin.api.auditing import record_changes
from admin.api.caller import AppServices
from admin.api.metrics import ApiMetrics, MetricsMiddleware
from admin.api.path_names import KeepEncodedSlashes
from admin.api.problems import add_problem_handlers
from admin.api.request_fields import ReportIgnoredFields, check_fields
from admin.api.routes import (
    audit,
    authentication,
    blocked,
    clients,
    credentials,
    dead_letters,
    delayed,
    hooks,
    kafka,
    messages,
    overview,
    retained,
    route_test,
    session,
    shared_subscriptions,
    stored_messages,
    subscriptions,
    tenants,
    topics,
    traces,
    users,
    view,
)
from admin.api.services import Services
from admin.api.size_limits import SizeLimits

PREFIX = "/api/v1"


def create_app(services: Services, metrics: ApiMetrics | None = None) -> FastAPI:
    """Create the application. The caller closes `services` after it stops."""
    app = FastAPI(
        title="SluiceMQ administration",
        version=version("sluicemq"),
        openapi_url=f"{PREFIX}/openapi.json",
        docs_url=f"{PREFIX}/docs",
        redoc_url=None,
    )
    app.state.services = services
    app.add_middleware(ReportIgnoredFields)
    app.add_middleware(KeepEncodedSlashes, prefix=PREFIX)
    app.add_middleware(SizeLimits)
    if metrics is not None:
        app.add_middleware(MetricsMiddleware, metrics=metrics)
    add_problem_handlers(app)
    api = APIRouter(
        prefix=PREFIX, dependencies=[Depends(check_fields), Depends(record_changes, scope="function")]
    )
    for routes in (
        session, users, credentials, blocked, authentication, view, clients, subscriptions, retained,
        messages, overview, kafka, route_test, shared_subscriptions, delayed, stored_messages, traces, audit,
        dead_letters, hooks, topics, tenants,
    ):  # fmt: skip
        api.include_router(routes.router)
    app.include_router(api)
    app.include_router(_health())
    return app


def _health() -> APIRouter:
    router = APIRouter(prefix="/health", tags=["health"])

    @router.get("/live")
    def live() -> dict[str, str]:
        """Liveness check."""
        return {"status": "up"}

    @router.get("/ready")
    def ready(services: AppServices, response: Response) -> dict[str, str]:
        """Readiness check: 503 while the identity database is unavailable."""
        services.database.revisions()
        response.headers["Cache-Control"] = "no-store"
        return {"status": "up"}

    return router
