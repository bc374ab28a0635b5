"""Finds the listeners that accept unauthenticated clients from other machines."""

import ipaddress
import logging
from collections.abc import Callable, Mapping

from edge.gateway.listeners.settings import ListenerSettings
from sluicemq.configuration.sections.listeners import ClientAuth
from sluicemq.contracts.state_record import Authentication

log = logging.getLogger(__name__)


class Exposure:
    """Checks a gateway's bound addresses against its authentication providers, which can change while it runs."""

    def __init__(
        self,
        settings: ListenerSettings,
        addresses: Callable[[], Mapping[str, str]],
        authentication: Callable[[], Authentication],
    ) -> None:
        self._client_auth = {"tls": settings.tls_client_auth, "wss": settings.wss_client_auth}
        self._addresses = addresses
        self._authentication = authentication
        self._exposed: tuple[str, ...] = ()

    def check(self) -> tuple[str, ...]:
        """Return HOST:PORT of each exposed listener, and log a warning when they become exposed."""
        exposed = tuple(
            address
            for kind, address in self._addresses().items()
            if not self.authenticates(kind) and not _is_loopback(address.rpartition(":")[0])
        )
        if exposed and exposed != self._exposed:
            log.warning(
                "Accepting clients on %s without authentication: set SLUICEMQ_AUTH_PROVIDERS, or listen on loopback",
                ", ".join(exposed),
            )
        self._exposed = exposed
        return exposed

    def authenticates(self, kind: str) -> bool:
        """Whether a type of listener authenticates its clients now."""
        return bool(self._authentication().providers) or self._client_auth.get(kind) is ClientAuth.REQUIRED


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"
