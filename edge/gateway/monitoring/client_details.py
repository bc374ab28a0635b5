"""The topics and JSON payloads of `$SYS` client events."""

from dataclasses import dataclass
from typing import Any

from edge.mqtt.reason_codes import ReasonCode, code_name
from sluicemq.contracts import json_text
from sluicemq.formats.system_topics import BROKERS

_ENCODED = str.maketrans({"%": "%25", "/": "%2F", "+": "%2B", "#": "%23"})
_REASONS: dict[int, str] = {
    ReasonCode.NORMAL_DISCONNECTION: "normal",
    ReasonCode.SESSION_TAKEN_OVER: "takenover",
    ReasonCode.ADMINISTRATIVE_ACTION: "kicked",
}


@dataclass(frozen=True, slots=True)
class ClientDetails:
    """One connection of a client."""

    client_id: str
    user_name: str | None
    address: str
    """The remote host."""
    protocol: int
    """MQTT level: 3, 4 or 5."""
    keep_alive: int
    """Seconds, as requested."""
    clean_start: bool
    expiry: int
    """Seconds that its session outlives the connection."""
    connected_at_ms: int

    def topic(self, node: str, event: str) -> str:
        """An event's topic. The client id is percent-encoded to make one level."""
        return f"{BROKERS}/{node}/clients/{self.client_id.translate(_ENCODED)}/{event}"

    def connected(self) -> bytes:
        """The payload of a connect."""
        more = {
            "keepalive": self.keep_alive,
            "clean_start": self.clean_start,
            "expiry_interval": self.expiry,
            "connack": 0,
        }
        return self._payload(self.connected_at_ms, more)

    def disconnected(self, reason: int | None, at_ms: int) -> bytes:
        """The payload of a disconnect.

        Args:
            reason: The MQTT 5 reason code; None if the connection closed without one.
            at_ms: Milliseconds since 1970.
        """
        return self._payload(at_ms, {"disconnected_at": at_ms, "reason": reason_name(reason)})

    def _payload(self, at_ms: int, more: dict[str, Any]) -> bytes:
        found = {
            "clientid": self.client_id,
            "username": self.user_name,
            "ipaddress": self.address,
            "proto_name": "MQIsdp" if self.protocol == 3 else "MQTT",
            "proto_ver": self.protocol,
            "connected_at": self.connected_at_ms,
            "ts": at_ms,
        }
        return json_text.encode(found | more)


def reason_name(reason: int | None) -> str:
    """The `reason` of a disconnect."""
    if reason is None:
        return "tcp_closed"
    return _REASONS.get(reason) or code_name(reason)
