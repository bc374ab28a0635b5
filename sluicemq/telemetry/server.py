"""A small HTTP server: `/metrics` for Prometheus, `/health/live` and `/health/ready` for supervisors.

It runs the standard library's WSGI server in its own thread, so that it responds even when the main thread hangs. It
has no authentication; the operator chooses the listen address.
"""

import json
import threading
import time
from collections.abc import Iterable, Iterator, Mapping
from contextlib import closing, contextmanager
from socket import AF_INET6
from socketserver import TCPServer, ThreadingMixIn
from typing import Any
from urllib.parse import parse_qs
from wsgiref.simple_server import WSGIRequestHandler, WSGIServer
from wsgiref.types import StartResponse, WSGIEnvironment

from prometheus_client import CollectorRegistry, make_wsgi_app
from prometheus_client.core import GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from sluicemq.telemetry.addresses import Address
from sluicemq.telemetry.health import Check, Health, report

METRICS, LIVE, READY = "/metrics", "/health/live", "/health/ready"
_REQUEST_TIMEOUT_SECONDS = 5.0
"""Idle connections are closed after this time."""
_MAX_REQUESTS = 16
"""Concurrent requests; further connections are closed immediately."""
_JSON = ("Content-Type", "application/json")
_NO_STORE = ("Cache-Control", "no-store")


class HealthCollector(Collector):
    """Exports the checks of `/health/ready` as `sluicemq_health_check_failing`."""

    def __init__(self, health: Health) -> None:
        self._health = health

    def describe(self) -> Iterable[Metric]:
        """Describe the metric without running the checks."""
        return [self._family()]

    def collect(self) -> Iterable[Metric]:
        """Run the checks."""
        family = self._family()
        failures = self._health.failures()
        for name in self._health.names:
            family.add_metric([name], float(name in failures))
        return [family]

    def _family(self) -> GaugeMetricFamily:
        return GaugeMetricFamily(
            "sluicemq_health_check_failing", "1 while this check of /health/ready fails.", labels=["check"]
        )


class TelemetryServer:
    """Serves until it is closed."""

    def __init__(self, address: Address, registry: CollectorRegistry, live: Health, ready: Health) -> None:
        """Start serving.

        Args:
            address: The listen address; port 0 picks a free port.
            registry: The metrics for `/metrics`.
            live: The checks of `/health/live`: failures that only a restart can repair.
            ready: The checks of `/health/ready`.

        Raises:
            OSError: Cannot listen on the address, which is in `filename`.
        """
        self._metrics = make_wsgi_app(registry)
        self._health = {LIVE: live, READY: ready}
        registry.register(HealthCollector(ready))
        try:
            self._server = _server(address)
        except OSError as error:
            raise OSError(error.errno, error.strerror, f"{address[0]}:{address[1]}") from error
        self._server.set_app(self._answer)
        self._thread = threading.Thread(target=self._server.serve_forever, name="telemetry", daemon=True)
        self._thread.start()

    @property
    def address(self) -> Address:
        """The bound address."""
        host, port = self._server.server_address[:2]
        return str(host), int(port)

    def close(self) -> None:
        """Stop serving."""
        self._server.shutdown()
        self._server.server_close()
        self._thread.join()

    def _answer(self, environ: WSGIEnvironment, start: StartResponse) -> Iterable[bytes]:
        path = environ.get("PATH_INFO", "")
        if environ.get("REQUEST_METHOD") not in ("GET", "HEAD"):
            return _json_response(start, "405 Method Not Allowed", {"error": "method not allowed: use GET"})
        if path == METRICS:
            body: Iterable[bytes] = self._metrics(environ, start)
            return body
        if (health := self._health.get(path)) is None:
            paths = ", ".join((METRICS, LIVE, READY))
            return _json_response(start, "404 Not Found", {"error": f"unknown path: use one of {paths}"})
        exclude = frozenset(parse_qs(environ.get("QUERY_STRING", "")).get("exclude", ()))
        failures = health.failures(exclude)
        content = report(health, failures, exclude, time.time())
        status = "503 Service Unavailable" if content["status"] == "down" else "200 OK"
        # Unknown names are not an error, so that one probe URL suits gateways with and without a store.
        if unknown := sorted(exclude.difference(health.names)):
            content["no_such_check"] = unknown
        return _json_response(start, status, content)


def _json_response(start: StartResponse, status: str, content: dict[str, Any]) -> Iterable[bytes]:
    body = json.dumps(content, ensure_ascii=False).encode() + b"\n"
    start(status, [_JSON, _NO_STORE, ("Content-Length", str(len(body)))])
    return [body]


@contextmanager
def serving(
    registry: CollectorRegistry,
    address: Address | None,
    checks: Mapping[str, Check],
    live: Mapping[str, Check] | None = None,
) -> Iterator[None]:
    """Serve metrics and health checks while the block runs.

    Args:
        registry: The metrics for `/metrics`.
        address: The listen address; None disables the server.
        checks: Those of `/health/ready`.
        live: Those of `/health/live`: failures that only a restart can repair.

    Raises:
        OSError: Cannot listen on the address, which is in `filename`.
    """
    if address is None:
        yield
        return
    with closing(TelemetryServer(address, registry, Health.of(live or {}), Health.of(checks))):
        yield


class _Handler(WSGIRequestHandler):
    timeout = _REQUEST_TIMEOUT_SECONDS

    def log_message(self, format: str, *args: object) -> None:
        """Suppress the access log, which scrapes would flood."""


class _Server(ThreadingMixIn, WSGIServer):
    daemon_threads = True
    block_on_close = False  # a client that reads slowly must not keep the process from ending

    def __init__(self, *args: Any) -> None:
        self._free = threading.Semaphore(_MAX_REQUESTS)
        super().__init__(*args)

    def server_bind(self) -> None:
        """Bind without the reverse DNS lookup, which can take seconds."""
        TCPServer.server_bind(self)
        self.server_name = str(self.server_address[0])
        self.server_port = int(self.server_address[1])
        self.setup_environ()

    def process_request(self, request: Any, client_address: Any) -> None:
        """Handle the request in a thread, unless the concurrency limit is reached."""
        if not self._free.acquire(blocking=False):
            self.shutdown_request(request)
            return
        super().process_request(request, client_address)

    def process_request_thread(self, request: Any, client_address: Any) -> None:
        """Handle the request, then release its slot."""
        try:
            super().process_request_thread(request, client_address)
        finally:
            self._free.release()

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Ignore errors, which usually mean that the client disconnected."""


class _Server6(_Server):
    address_family = AF_INET6


def _server(address: Address) -> _Server:
    return (_Server6 if ":" in address[0] else _Server)(address, _Handler)
