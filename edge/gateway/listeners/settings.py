"""The listeners' validated settings."""

from ipaddress import ip_network
from typing import Self
from urllib.parse import urlsplit

from pydantic import field_validator, model_validator

from edge.gateway.errors import CertificateFilesError
from edge.gateway.listeners.addresses import Networks
from edge.gateway.listeners.certificates import CertificateFiles, Certificates
from edge.gateway.listeners.origins import ANY_ORIGIN
from sluicemq.configuration.sections.listeners import ListenerSection, TlsSection

_LISTENERS = ("tcp", "tls", "ws", "wss")
WEBSOCKET_PATH = "/mqtt"
"""The path that is announced, and the default of most clients. Any other works too, as in Mosquitto."""


class ListenerSettings(ListenerSection, TlsSection):
    """Which listeners a gateway opens, and with which certificates."""

    @property
    def tls_files(self) -> CertificateFiles | None:
        """Those of the TLS listener."""
        if self.tls_certificate is None:
            return None
        return CertificateFiles(
            self.tls_certificate,
            self.tls_key,
            self.tls_key_password,
            self.tls_client_auth,
            self.tls_client_authorities,
            self.client_revocations,
        )

    @property
    def wss_files(self) -> CertificateFiles | None:
        """Those of the listener for WebSocket over TLS."""
        asked = (
            self.wss_client_auth,
            self.wss_client_authorities or self.tls_client_authorities,
            self.client_revocations,
        )
        if self.wss_certificate is not None:
            return CertificateFiles(self.wss_certificate, self.wss_key, self.wss_key_password, *asked)
        if self.tls_certificate is not None:
            return CertificateFiles(self.tls_certificate, self.tls_key, self.tls_key_password, *asked)
        return None

    def load_certificates(self) -> dict[str, Certificates]:
        """Those of the enabled listeners, by `TLS` and `WSS`; raises `CertificateFilesError`."""
        loaded = {}
        for name, is_enabled, files, setting in (
            ("TLS", self.tls_enabled, self.tls_files, "LISTENER_SSL_PEM_CERT"),
            ("WSS", self.wss_enabled, self.wss_files, "LISTENER_WSS_PEM_CERT"),
        ):
            if not is_enabled:
                continue
            if files is None:
                raise CertificateFilesError(
                    f"The {name} listener has no certificate: name its file in {setting}."
                )
            loaded[name] = Certificates(name, files)
        return loaded

    def preferred_networks(self, listener: str) -> Networks:
        """Those whose clients go first on a listener."""
        names = ("0.0.0.0/0", "::/0") if listener in self.preferred_clients else self.preferred_clients
        return tuple(ip_network(name, strict=False) for name in names if name not in _LISTENERS)

    def http_proxies(self, listener: str) -> Networks:
        """The proxies whose `X-Forwarded-For` a listener reads."""
        names = self.trusted_proxies if listener in ("ws", "wss") else ()
        return tuple(ip_network(name, strict=False) for name in names)

    @field_validator("trusted_proxies")
    @classmethod
    def _trusted_proxies_are_networks(cls, names: tuple[str, ...]) -> tuple[str, ...]:
        for name in names:
            try:
                ip_network(name, strict=False)
            except ValueError:
                raise ValueError(
                    f"{name!r} is no address: write one, or a network such as 10.1.0.0/16"
                ) from None
        return names

    @field_validator("ws_origins")
    @classmethod
    def _origins_are_as_browsers_send_them(cls, given: tuple[str, ...]) -> tuple[str, ...]:
        origins = tuple(origin.lower().removesuffix("/") for origin in given)
        for origin in origins:
            parts = urlsplit(origin)
            is_plain = parts.netloc and origin == f"{parts.scheme}://{parts.netloc}" and "*" not in origin
            if not is_plain and origin not in (ANY_ORIGIN, "null"):
                raise ValueError(
                    f"{origin!r} is no origin: write one such as https://app.example:8443, or * for all"
                )
        return origins

    @field_validator("preferred_clients")
    @classmethod
    def _preferred_clients_are_known(cls, given: tuple[str, ...]) -> tuple[str, ...]:
        names = tuple(name.lower() for name in given)
        for name in sorted(set(names).difference(_LISTENERS)):
            try:
                ip_network(name, strict=False)
            except ValueError:
                raise ValueError(
                    f"{name!r} is neither a network nor a listener: write an address, a network such as 10.1.0.0/16,"
                    f" or one of {', '.join(_LISTENERS)}"
                ) from None
        return names

    @model_validator(mode="after")
    def _some_listener_is_enabled(self) -> Self:
        if not (self.tcp_enabled or self.tls_enabled or self.ws_enabled or self.wss_enabled):
            raise ValueError("no listener is enabled: leave LISTENER_TCP_ENABLED on, or enable another")
        return self

    def is_proxied(self, own: bool | None) -> bool:
        """Whether a listener's clients connect through proxies, by its own or the global setting."""
        return self.proxied if own is None else own
