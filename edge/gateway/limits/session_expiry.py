"""Limits on the session expiry interval. Pure."""

from __future__ import annotations

from dataclasses import dataclass

from contracts.session_event import NEVER
from edge.mqtt.packets import Connect
from edge.mqtt.protocol import ProtocolVersion


@dataclass(frozen=True)
class ExpiryLimits:
    """Maximum session expiries in seconds; `NEVER` for no limit."""

    named: int = NEVER
    """For MQTT 5, whose clients request one."""
    unnamed: int = NEVER
    """For MQTT 3.x."""

    def of_connect(self, packet: Connect) -> int:
        """The session expiry granted to a CONNECT."""
        if packet.version is ProtocolVersion.V5:
            return min(packet.properties.session_expiry_interval or 0, self.named)
        return 0 if packet.clean_start else self.unnamed
