"""Counts dropped messages, and logs those of slow clients at a limited rate."""

import logging
import math
import time

from edge.mqtt.events import DeliveryOutcome
from sluicemq.telemetry.counters import Counters

log = logging.getLogger(__name__)

_INTERVAL = 10.0  # seconds between lines


class DropLog:
    """For one cause, and all clients."""

    def __init__(self, cause: str) -> None:
        """`cause` completes the line, with the remedy."""
        self._cause = cause
        self._count = 0
        self._next_at = -math.inf

    def dropped(self, client_id: str, count: int = 1) -> None:
        """Count a client's messages, and write a line if one is due."""
        self._count += count
        if (now := time.monotonic()) >= self._next_at:
            log.warning(
                "Dropped QoS 0 messages (%d since the last report), most recently for client %r: %s",
                self._count,
                client_id[:200],
                self._cause,
                extra={"client": client_id},
            )
            self._count = 0
            self._next_at = now + _INTERVAL


def count_dropped(counters: Counters, outcome: DeliveryOutcome, client_id: str) -> None:
    """Count a message by the reason for which the core dropped it, if it did."""
    if outcome is DeliveryOutcome.DROPPED_TOO_LARGE:
        counters.drop("dropped_large", client_id)
    elif outcome is DeliveryOutcome.DROPPED_EXPIRED:
        counters.drop("dropped_expired", client_id)
    elif outcome is DeliveryOutcome.DROPPED_DENIED:
        counters.drop("dropped_denied", client_id)
    elif outcome in (DeliveryOutcome.DROPPED_CLOSED, DeliveryOutcome.DROPPED_QUEUE_FULL):
        counters.drop("dropped_disconnected", client_id)
