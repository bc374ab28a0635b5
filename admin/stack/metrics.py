"""Assigns each component of a stack a loopback port for its metrics and health endpoints."""

from collections.abc import Iterable
from dataclasses import replace

from admin.stack.ports import LOOPBACK, free_ports
from admin.stack.supervisor import Part
from sluicemq.telemetry.addresses import http_url
from sluicemq.telemetry.settings import LISTEN_VARIABLE


class MetricsPorts:
    """One port per component, stable across its restarts."""

    def __init__(self, parts: Iterable[str]) -> None:
        """Pick a free port for each component name."""
        names = list(parts)
        self._ports = dict(zip(names, free_ports(len(names)), strict=True))

    @property
    def urls(self) -> dict[str, str]:
        """The `/metrics` URLs by component."""
        return {name: f"{http_url((LOOPBACK, port))}/metrics" for name, port in self._ports.items()}

    def observed(self, part: Part) -> Part:
        """Add the metrics address to a component's environment."""
        address = f"{LOOPBACK}:{self._ports[part.name]}"
        return replace(part, environment={**part.environment, LISTEN_VARIABLE: address})
