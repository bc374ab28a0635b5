"""How long acknowledgements and deliveries stalled during a fault. Pure; times are seconds since the run began."""

from collections.abc import Iterable
from dataclasses import dataclass

GOAL = 5.0
"""Deliveries must resume within this many seconds of acknowledgements."""
_STALL = 1.0
"""An acknowledgement that takes longer has waited for Kafka to recover."""

Exchange = tuple[float, float]
"""When a publish was sent, and when it was acknowledged."""


@dataclass(frozen=True)
class Delivery:
    """The timing of one message for one subscriber."""

    subscriber: str
    sent_at: float
    acknowledged_at: float
    delivered_at: float


@dataclass(frozen=True)
class Recovery:
    """The worst cases among the messages sent in a period."""

    acknowledgement_stall: float
    """From PUBLISH to PUBACK, for a clean QoS 1 client."""
    delivery_stall: float
    """From PUBLISH to delivery, for any client."""
    delivery_lag: float
    """From the message's acknowledgement, or the end of a later acknowledgement stall, to its delivery."""
    slowest_subscriber: str


def measure_recovery(
    probes: Iterable[Exchange], deliveries: Iterable[Delivery], start: float, end: float
) -> Recovery:
    """Measure the messages sent from `start` to `end`.

    Args:
        probes: Publishes that wait for nothing but Kafka, and so show when Kafka accepted writes.
        deliveries: Of all subscribers.
        start: When the period begins.
        end: When it ends.
    """
    probes = [(sent, acknowledged) for sent, acknowledged in probes if start <= sent < end]
    deliveries = [delivery for delivery in deliveries if start <= delivery.sent_at < end]
    stalls = [(sent, acknowledged) for sent, acknowledged in probes if acknowledged - sent > _STALL]

    def lag(delivery: Delivery) -> float:
        # A message acknowledged just before a broker froze cannot move until Kafka has a new leader. A stall that
        # begins later is no excuse.
        excused = [acknowledged for sent, acknowledged in stalls if sent < delivery.acknowledged_at + _STALL]
        return delivery.delivered_at - max([delivery.acknowledged_at, *excused])

    return Recovery(
        max((acknowledged - sent for sent, acknowledged in probes), default=0.0),
        max((delivery.delivered_at - delivery.sent_at for delivery in deliveries), default=0.0),
        *max(((lag(delivery), delivery.subscriber) for delivery in deliveries), default=(0.0, "")),
    )
