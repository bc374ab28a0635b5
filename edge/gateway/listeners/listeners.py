"""A gateway's open ports."""

import asyncio
from collections.abc import Callable
from functools import partial

from edge.gateway.admission.admission import ConnectAdmission
from edge.gateway.connections.connection import Connection
from edge.gateway.limits.address_rates import AddressRates
from edge.gateway.listeners.accepted_socket import Guards
from edge.gateway.listeners.certificates import Certificates
from edge.gateway.listeners.descriptors import DescriptorBudget
from edge.gateway.listeners.expiry import ExpiryCollector
from edge.gateway.listeners.guarded_port import GuardedPort, Shell
from edge.gateway.listeners.settings import WEBSOCKET_PATH, ListenerSettings
from edge.gateway.listeners.websocket import WebSocket
from edge.mqtt.limits import ServerLimits
from sluicemq.telemetry.counters import Counters

_BACKLOG = 4096  # pending connections; a failed node's clients all arrive at once
_DEFAULT_LIMITS = ServerLimits()


class Listeners:
    """Opens and closes the ports, and calls `connection` for each socket that the admission opens.

    Raises:
        CertificateFilesError: A TLS listener has no usable certificate.
    """

    def __init__(
        self,
        config: ListenerSettings,
        connection: Callable[[], Connection],
        counters: Counters,
        admission: ConnectAdmission,
        max_packet_size: int,
        rates: AddressRates | None = None,
        connect_timeout: float = _DEFAULT_LIMITS.connect_timeout,
    ) -> None:
        self._config = config
        self._connect_timeout = connect_timeout
        self._connection = connection
        self._counters = counters
        self._admission = admission
        self._open: list[GuardedPort] = []
        self.descriptors = DescriptorBudget(self._open, admission, counters)
        self.authenticates: Callable[[str], bool] = lambda _listener: False
        """Whether a type of listener authenticates its clients now. Otherwise it refuses foreign web pages."""
        self._watch: asyncio.TimerHandle | None = None
        # Twice a packet, so that a slightly oversize one gets the MQTT reason code 0x95.
        self._maximum_message_size = 2 * max_packet_size
        self.tcp: tuple[str, int] = (config.host, config.port)
        """The TCP listener's address, if it is enabled."""
        self.websocket: tuple[str, int] | None = None
        """The WebSocket listener's address."""
        self.tls: tuple[str, int] | None = None
        """The TLS listener's address."""
        self.wss: tuple[str, int] | None = None
        """The secure WebSocket listener's address."""
        certificates = config.load_certificates()
        self._certificates = list(certificates.values())
        self.expiries = ExpiryCollector(
            lambda: {name: loaded.expiries for name, loaded in certificates.items()}
        )
        self._rates = rates
        self._guards_of_tcp = self._guards("tcp", config.tcp_proxied, config.tcp_max_connections)
        self._guards_of_websocket = self._guards("ws", config.ws_proxied, config.ws_max_connections)
        self._guards_of_tls = self._guards_of_wss = None
        if config.tls_enabled:
            self._guards_of_tls = self._guards(
                "tls", config.tls_proxied, config.tls_max_connections, certificates["TLS"]
            )
        if config.wss_enabled:
            self._guards_of_wss = self._guards(
                "wss", config.wss_proxied, config.wss_max_connections, certificates["WSS"]
            )

    async def open(self) -> dict[str, object]:
        """Listen, and return the fields of the LISTENING line.

        Raises:
            OSError: Binding failed; `filename` has the address.
        """
        config = self._config
        where = dict[str, object]()
        if config.tcp_enabled:
            self.tcp = await self._listen(self._shell, config.host, config.port, self._guards_of_tcp)
            where |= _address_fields(self.tcp)
        if self._guards_of_tls is not None:
            self.tls = await self._listen(self._shell, config.tls_host, config.tls_port, self._guards_of_tls)
            where["tls"] = _address_fields(self.tls)
        if config.ws_enabled:
            self.websocket = await self._listen(
                partial(self._websocket, "ws"), config.ws_host, config.ws_port, self._guards_of_websocket
            )
            where["websocket"] = _address_fields(self.websocket) | {"path": WEBSOCKET_PATH}
        if self._guards_of_wss is not None:
            self.wss = await self._listen(
                partial(self._websocket, "wss"), config.wss_host, config.wss_port, self._guards_of_wss
            )
            where["wss"] = _address_fields(self.wss) | {"path": WEBSOCKET_PATH}
        if self._certificates and config.certificates_interval:
            self._schedule_reload()
        return where

    @property
    def addresses(self) -> dict[str, str]:
        """The bound addresses, by listener type."""
        found = {"tcp": self.tcp if self._config.tcp_enabled else None, "tls": self.tls}
        found |= {"ws": self.websocket, "wss": self.wss}
        return {kind: f"{where[0]}:{where[1]}" for kind, where in found.items() if where is not None}

    def close(self) -> None:
        """Stop accepting, and close the clients that wait. Established connections stay."""
        for each in self._open:
            each.close()
        self._admission.close()
        if self._watch:
            self._watch.cancel()

    @property
    def has_certificates(self) -> bool:
        """Whether there is a listener with TLS."""
        return bool(self._certificates)

    def reload_certificates(self) -> None:
        """Reload the certificates. Invalid files are logged and ignored."""
        for each in self._certificates:
            each.reload()

    def _schedule_reload(self) -> None:
        loop = asyncio.get_running_loop()
        self._watch = loop.call_later(self._config.certificates_interval, self._reload_changed)

    def _reload_changed(self) -> None:
        for each in self._certificates:
            each.reload_if_changed()
        self._schedule_reload()

    def _guards(
        self,
        listener: str,
        own_proxied: bool | None,
        maximum: int,
        certificates: Certificates | None = None,
    ) -> Guards:
        config = self._config
        is_proxied = config.is_proxied(own_proxied)
        return Guards(
            handshake_timeout=config.handshake_timeout,
            silence_timeout=config.handshake_timeout if certificates or is_proxied else self._connect_timeout,
            is_plain=listener == "tcp",
            certificates=certificates,
            is_proxied=is_proxied,
            max_connections=maximum,
            rates=self._rates,
            preferred=config.preferred_networks(listener),
            yields_after=self._connect_timeout,
            http_proxies=config.http_proxies(listener),
        )

    def _shell(self) -> tuple[Connection, asyncio.Protocol]:
        connection = self._connection()
        return connection, connection

    def _websocket(self, listener: str) -> tuple[Connection, asyncio.Protocol]:
        connection = self._connection()
        return connection, WebSocket(
            connection,
            self._maximum_message_size,
            self._config.ws_origins,
            lambda: self.authenticates(listener),
        )

    async def _listen(self, shell: Shell, host: str, port: int, guards: Guards) -> tuple[str, int]:
        guarded = GuardedPort(guards, shell, self._counters, self._admission, self.descriptors.make_room)
        self._open.append(guarded)
        try:
            return await guarded.open(host, port, _BACKLOG)
        except OSError as error:
            self.close()
            raise OSError(error.errno, error.strerror, f"{host}:{port}") from error


def _address_fields(address: tuple[str, int]) -> dict[str, object]:
    return {"host": address[0], "port": address[1]}
