"""The cluster's time at a remote edge, whose own wall clock may be wrong. It dates CONNECTs that arrive late (I7)."""

from __future__ import annotations

import asyncio
import time

from contracts.link.leases import ClusterInfo, DescribeCluster
from contracts.link.port import Link
from edge.gateway.link.replies import ask

MAX_ROUND_TRIP = 5.0
"""Seconds; a slower answer does not set the clock."""
_INTERVAL = 600.0  # seconds, in which a quartz drifts by some 30 ms


class ClusterClock:
    """It is ahead by the time that a query takes to arrive, so a newer connection never appears older."""

    def __init__(self) -> None:
        self._offset: float | None = None
        self._due_at = float("inf")

    @property
    def is_due(self) -> bool:
        """Whether to `synchronize` again."""
        return time.monotonic() >= self._due_at

    def epoch_ms(self, at: float) -> int:
        """Convert a `time.monotonic` value; 0 if the cluster's time is unknown."""
        return 0 if self._offset is None else round((at + self._offset) * 1_000)

    def synchronize(self, link: Link) -> asyncio.Future[ClusterInfo]:
        """Ask the coordinator; returns its answer."""
        asked_at = time.monotonic()
        self._due_at = asked_at + _INTERVAL

        def answered(answer: asyncio.Future[ClusterInfo]) -> None:
            if answer.cancelled() or time.monotonic() - asked_at > MAX_ROUND_TRIP:
                self._due_at = asked_at
            elif now_ms := answer.result().now_ms:
                self._offset = now_ms / 1_000 - asked_at

        answer = ask(link, DescribeCluster())
        answer.add_done_callback(answered)
        return answer
