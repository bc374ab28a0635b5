"""Opens connections, with the logins and certificates that the integrations file names."""

import asyncio
import ssl
from collections import deque
from collections.abc import Callable, Iterator
from dataclasses import replace

from edge.integrations.connection import Connection
from edge.integrations.errors import IntegrationError
from edge.integrations.websocket import WebSocketClient
from edge.mqtt.packets import Connect, Publish
from sluicemq.configuration.errors import ConfigurationError
from sluicemq.configuration.integrations.bridge import Broker, BrokerUrl
from sluicemq.configuration.integrations.values import Tls
from sluicemq.configuration.tls import client_context
from sluicemq.formats.text_files import TextFileError, read_text

_CONNECT_SECONDS = 10.0


def tls_context(settings: Tls) -> ssl.SSLContext:
    """A context that verifies the server's certificate and name; raises `ConfigurationError`."""
    try:
        context = client_context(ca_pem=_pem(settings))
    except TextFileError as error:
        raise ConfigurationError(f"{error}.") from None
    except ssl.SSLError:
        raise ConfigurationError(f"{settings.ca_file} has no certificate in PEM format.") from None
    if settings.cert_file:
        # Without any password, OpenSSL would ask for one on the terminal.
        password = settings.key_password.read() if settings.key_password else ""
        try:
            context.load_cert_chain(settings.cert_file, settings.key_file, password)
        except OSError as error:
            is_content = isinstance(error, ssl.SSLError)
            cause = "check that they are PEM and match, and key_password" if is_content else error.strerror
            raise ConfigurationError(f"Cannot load {settings.cert_file} and its key: {cause}.") from None
    return context


def _pem(settings: Tls) -> str | None:
    """Comments in a bundle may be other than ASCII. An empty text would select the system's CAs."""
    return read_text(settings.ca_file).encode("ascii", "ignore").decode() + "\n" if settings.ca_file else None


class Endpoint:
    """A broker's addresses, of which the last that worked is tried first."""

    def __init__(self, settings: Broker) -> None:
        """Read the password and the certificates; raises `ConfigurationError`."""
        self._settings = settings
        self._urls = deque(settings.url)
        self._password = settings.password.read().encode() if settings.password else None
        self._tls = tls_context(settings) if any(url.is_tls for url in settings.url) else None
        if self._tls and settings.alpn:
            self._tls.set_alpn_protocols([settings.alpn])

    def __str__(self) -> str:
        return ", ".join(map(str, self._settings.url))

    def each_address(self) -> Iterator[None]:
        """Make each address the only one for one pass of a loop."""
        try:
            for url in self._settings.url:
                self._urls = deque([url])
                yield
        finally:
            self._urls = deque(self._settings.url)

    async def connect(
        self, packet: Connect, on_publish: Callable[[Connection, Publish], None] = lambda *_: None
    ) -> Connection:
        """Log in, and wait for the CONNACK; raises `IntegrationError`, after which the next address has its turn."""
        settings = self._settings
        packet = replace(
            packet,
            user_name=settings.username,
            password=self._password,
            keep_alive=settings.keep_alive_seconds,
        )
        url = self._urls[0]
        connection = Connection(str(url), packet, on_publish)
        try:
            await self._open(url, connection)
            await connection.answer(connection.accepted)
        except IntegrationError:
            self._urls.rotate(-1)
            raise
        except asyncio.CancelledError:
            connection.abort(IntegrationError("the attempt was cancelled"))
            raise
        return connection

    async def _open(self, url: BrokerUrl, connection: Connection) -> None:
        protocol = connection if url.path is None else WebSocketClient(f"{url}{url.path}", connection)
        try:
            async with asyncio.timeout(_CONNECT_SECONDS):
                await asyncio.get_running_loop().create_connection(
                    lambda: protocol, url.host, url.port, ssl=self._tls if url.is_tls else None
                )
        except OSError as error:
            cause = error.strerror or str(error) or type(error).__name__
            raise IntegrationError(f"cannot connect to {url}: {cause}") from None
