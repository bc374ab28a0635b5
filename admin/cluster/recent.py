"""The last minutes of the overview's figures, sampled in the background and kept in memory."""

import threading
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

from admin.cluster.overview import Overview
from admin.cluster.states import StateView
from admin.errors import KafkaUnavailableError
from sluicemq.contracts.state_record import COORDINATOR, Rates

WINDOW_MS = 15 * 60_000
INTERVAL_SECONDS = 5.0
"""Matches the gateways' reporting interval."""


@dataclass(frozen=True)
class Sample:
    """The cluster's figures at one time."""

    at_ms: int
    messages: Rates
    connected: int
    sessions: int | None
    latency_p50_ms: float | None
    latency_p99_ms: float | None
    in_per_s_by_node: dict[str, float]

    @classmethod
    def of(cls, overview: Overview, view: StateView) -> Sample:
        """Take the figures from an overview and its state records."""
        return cls(
            overview.at_ms,
            overview.messages,
            overview.sessions.connected,
            overview.sessions.total,
            overview.router.latency_p50_ms,
            overview.router.latency_p99_ms,
            {
                state.node: state.messages.in_per_s
                for state in view.running_nodes()
                if state.role != COORDINATOR
            },
        )


class RecentSamples:
    """Thread-safe. Nothing is sampled before `start`."""

    def __init__(self, sample: Callable[[], Sample]) -> None:
        self._sample = sample
        self._samples: deque[Sample] = deque()
        self._lock = threading.Lock()
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, name="recent samples", daemon=True)

    def start(self) -> None:
        """Take a sample now, and then at intervals."""
        self._thread.start()

    def stop(self) -> None:
        """Take no further sample."""
        self._stopping.set()

    def take(self) -> None:
        """Add a sample, unless Kafka has never answered."""
        with suppress(KafkaUnavailableError):
            sample = self._sample()
            with self._lock:
                self._samples.append(sample)
                while self._samples[0].at_ms < sample.at_ms - WINDOW_MS:
                    self._samples.popleft()

    def all(self) -> list[Sample]:
        """The samples, oldest first."""
        with self._lock:
            return list(self._samples)

    def _run(self) -> None:
        self.take()
        while not self._stopping.wait(INTERVAL_SECONDS):
            self.take()
