"""The rate limits that a connection carries; `edge.gateway.limits` implements them."""

from typing import Protocol


class RateLimit(Protocol):
    """A token bucket. Times are seconds on the event loop's clock."""

    def allows(self, now: float) -> bool:
        """Whether a token is available."""

    def spend(self, now: float) -> None:
        """Use a token, borrowing it if necessary."""

    def wait(self, now: float) -> float:
        """Seconds until a token is available."""


class DeliveryLimit(Protocol):
    """Limits the deliveries to one connection."""

    @property
    def is_open(self) -> bool:
        """Whether a message that can wait may be sent now."""

    def passed(self) -> None:
        """Count such a message."""

    def take(self) -> bool:
        """Count a message that cannot wait; False if it must be dropped."""

    def close(self) -> None:
        """The connection has ended."""
