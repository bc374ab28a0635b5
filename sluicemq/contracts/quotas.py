"""How much of a quota is used, as nodes report it. A quota is named by its setting."""

from dataclasses import dataclass

RETAINED, RETAINED_BYTES = "SLUICEMQ_RETAINED_MAX", "SLUICEMQ_RETAINED_MAX_BYTES"
DELAYED, DELAYED_BYTES = "SLUICEMQ_DELAYED_MAX", "SLUICEMQ_DELAYED_MAX_BYTES"
SESSIONS, APPLICATIONS = "MQTT_SESSIONS_LIMIT", "MQTT_APPLICATION_CLIENTS_LIMIT"
SUBSCRIPTIONS, SUBSCRIPTION_BYTES = "SLUICEMQ_MAX_SUBSCRIPTIONS", "SLUICEMQ_MAX_SUBSCRIPTION_BYTES"
WILL_BYTES = "SLUICEMQ_WILLS_MAX_BYTES"
SHAPES = "SLUICEMQ_MAX_FILTER_SHAPES"

NEARLY_FULL = 0.8
"""The part of a quota from which the status warns."""


def fits(amount: int, limit: int) -> bool:
    """Whether an amount is within a limit, which is 0 for none."""
    return not limit or amount <= limit


@dataclass(frozen=True, slots=True)
class QuotaUsage:
    """One quota of the cluster, or of a client."""

    setting: str
    used: int
    limit: int
    """0 for none."""
    client_id: str | None = None
    """Shortened; null for a quota of the cluster."""

    @property
    def ratio(self) -> float:
        """1 when it is full; 0 without a limit."""
        return self.used / self.limit if self.limit else 0.0

    @property
    def is_nearly_full(self) -> bool:
        """Whether to warn."""
        return self.ratio >= NEARLY_FULL
