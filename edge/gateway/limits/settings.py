"""The validated limit settings."""

from dataclasses import dataclass

from pydantic import field_validator

from edge.gateway.limits.address_rates import AddressRates
from edge.mqtt.packets import Connect
from edge.mqtt.protocol import ProtocolVersion
from sluicemq.configuration.rates import Window, parse_windows
from sluicemq.configuration.sections.limits import LimitSection
from sluicemq.contracts.session_event import NEVER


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


class LimitSettings(LimitSection):
    """Validated rate limits and session lifetimes."""

    @field_validator(
        "incoming_rate_config",
        "outgoing_rate_config",
        "stored_rate_config",
        "total_rate_config",
        "connection_rate",
        "address_rate",
    )
    @classmethod
    def _check_rate(cls, text: str) -> str:
        parse_windows(text)
        return text

    @property
    def incoming_rate(self) -> tuple[Window, ...]:
        """Publishes per client; empty for no limit."""
        return parse_windows(self.incoming_rate_config) if self.incoming_rate_enabled else ()

    @property
    def outgoing_rate(self) -> tuple[Window, ...]:
        """Deliveries per client."""
        return parse_windows(self.outgoing_rate_config) if self.outgoing_rate_enabled else ()

    @property
    def stored_rate(self) -> tuple[Window, ...]:
        """Persistent deliveries per DEVICE."""
        return parse_windows(self.stored_rate_config) if self.stored_rate_enabled else ()

    @property
    def total_rate(self) -> tuple[Window, ...]:
        """Publishes and deliveries of the whole gateway."""
        return parse_windows(self.total_rate_config) if self.total_rate_enabled else ()

    @property
    def connection_windows(self) -> tuple[Window, ...]:
        """New connections of the whole gateway."""
        return parse_windows(self.connection_rate)

    @property
    def address_rates(self) -> AddressRates | None:
        """A new limit on the connections of each address; None if there is none."""
        windows = parse_windows(self.address_rate)
        return AddressRates(windows) if windows else None

    @property
    def longest_sessions(self) -> ExpiryLimits:
        """The maximum session expiries."""
        return ExpiryLimits(self.max_session_expiry or NEVER, self.session_ttl or NEVER)
