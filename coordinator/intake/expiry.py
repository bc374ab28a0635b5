"""Decides when an edge has been silent for its whole lease. Time in which Kafka was at fault does not count (I8)."""

from __future__ import annotations

import time

from coordinator.intake.sources import Uplink
from kafkaio import KafkaException
from kafkaio.offsets import Offsets

_SUSPECT = 1 / 3  # of the lease: two missed heartbeats
_CHECKS = 20  # per lease while an edge is suspect, so that a shorter outage of Kafka is noticed too


def has_expired(uplink: Uplink, offsets: Offsets, *, is_deleted: bool) -> bool:
    """Call it regularly for an uplink without new records. It may query Kafka, and restart the lease."""
    now, lease = time.monotonic(), uplink.state.lease_ms / 1_000
    if not lease or now - uplink.heard_at < lease * _SUSPECT or now - uplink.checked_at < lease / _CHECKS:
        return False
    uplink.checked_at = now
    try:
        is_silent = is_deleted or offsets.end(uplink.topic) <= uplink.next_offset
    except KafkaException:
        is_silent = False
    if not is_silent:
        uplink.heard_at = now
    return now - uplink.heard_at > lease
