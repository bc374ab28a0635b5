"""The cluster's time at a remote edge, whose own wall clock may be wrong.

It corrects `sluicemq.contracts.wall_clock`, and dates the uplink's records and the CONNECTs that arrive late (I7).
"""

import asyncio
import logging
import time

from edge.gateway.link.replies import ask
from sluicemq.contracts import wall_clock
from sluicemq.contracts.link.leases import ClusterInfo, DescribeCluster
from sluicemq.contracts.link.port import Link
from sluicemq.kafka_config.timeouts import RoundTrip

log = logging.getLogger(__name__)

QUERY_ROUND_TRIPS = 12
"""Kafka requests in series from an edge's query to its answer, including the coordinator's previous transaction."""
_PROMPT = 5.0  # seconds for an answer on a quick Kafka
_QUICK = 1.0  # after a slower answer, the edge asks again with its next heartbeat
_INTERVAL = 600.0  # seconds, in which a quartz drifts by some 30 ms
_NO_TIMESTAMP = -1  # Kafka's value for a record without one
_NOTABLE_MS = 5_000


class ClusterClock:
    """Follows the answers of the edge's coordinator."""

    def __init__(self, kafka: RoundTrip | None = None) -> None:
        self._kafka = kafka
        self._offset: float | None = None
        self._due_at = float("inf")
        self._has_answer = False
        self._logged_ms = 0

    @property
    def is_due(self) -> bool:
        """Whether to `synchronize` again."""
        return time.monotonic() >= self._due_at

    @property
    def prompt_seconds(self) -> float:
        """A slower answer says too little about the present."""
        return self._limit(_PROMPT)

    def epoch_ms(self, at: float) -> int:
        """Convert a `time.monotonic` value; 0 if the cluster's time is unknown.

        It is ahead by the time that a query takes to arrive, so a newer connection never appears older.
        """
        return 0 if self._offset is None else round((at + self._offset) * 1_000)

    def record_timestamp(self) -> int:
        """For the uplink: Kafka rejects a record from the future, and soon deletes one from the past.

        The records with which the edge joins have none, which Kafka accepts.
        """
        return wall_clock.epoch_ms() if self._has_answer else _NO_TIMESTAMP

    def synchronize(self, link: Link) -> asyncio.Future[ClusterInfo]:
        """Ask the coordinator; returns its answer."""
        asked_at = time.monotonic()
        self._due_at = asked_at + _INTERVAL

        def answered(answer: asyncio.Future[ClusterInfo]) -> None:
            waited = time.monotonic() - asked_at
            prompt = self.prompt_seconds
            is_slow = waited > self._limit(_QUICK)
            if answer.cancelled() or is_slow:
                self._due_at = asked_at
            if answer.cancelled():
                return
            now_ms = answer.result().now_ms
            offset = now_ms / 1_000 - asked_at  # too large by up to `waited`
            has_better = is_slow and self._offset is not None and 0 <= offset - self._offset <= waited
            if waited <= prompt and not has_better:
                self._offset = offset
            if waited <= prompt or not self._has_answer:  # a late answer is better than none
                self._correct(now_ms, min(waited, prompt))
            self._has_answer = True

        answer = ask(link, DescribeCluster())
        answer.add_done_callback(answered)
        return answer

    def _limit(self, seconds: float) -> float:
        return seconds if self._kafka is None else self._kafka.limit(seconds, QUERY_ROUND_TRIPS)

    def _correct(self, now_ms: int, max_age: float) -> None:
        wall_clock.set_cluster_time(now_ms, round(max_age * 1_000))
        behind_ms = wall_clock.correction_ms()
        if behind_ms and abs(behind_ms - self._logged_ms) > _NOTABLE_MS:
            self._logged_ms = behind_ms
            log.warning(
                "This machine's clock is %.0f s %s the cluster's. The edge uses the cluster's time, except for "
                "certificates and tokens; run NTP.",
                abs(behind_ms) / 1_000,
                "behind" if behind_ms > 0 else "ahead of",
            )
