"""Reports the problems and recoveries of a running stack. The supervisor only notices processes that exit."""

import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager

from admin.cluster.problems import Problem, problems, security_problems
from admin.cluster.states import StateReader
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_io import Kafka

SETTLE_SECONDS = 7.0
"""Longer than the components' reporting interval, so that a record of an earlier run is no problem."""
_POLL_SECONDS = 0.5


class HealthChanges:
    """Turns successive lists of problems into lines: one per problem, and one when its component is healthy again."""

    def __init__(self, settle_seconds: float = SETTLE_SECONDS, *, reports_recovery: bool = True) -> None:
        self._reports_recovery = reports_recovery
        self._settle_seconds = settle_seconds
        self._unhealthy_since: dict[str, float] = {}
        self._reported: dict[str, set[str]] = {}

    def lines(self, current: Sequence[Problem], now: float) -> list[str]:
        """What has changed since the last call."""
        since = {problem.component: self._unhealthy_since.get(problem.component, now) for problem in current}
        recovered = [component for component in self._reported if component not in since]
        lines = [f"{component} has recovered." for component in recovered] if self._reports_recovery else []
        self._unhealthy_since = since
        self._reported = {
            component: kinds for component, kinds in self._reported.items() if component in since
        }
        for problem in current:
            if now - since[problem.component] >= self._settle_seconds:
                kinds = self._reported.setdefault(problem.component, set())
                if problem.kind not in kinds:
                    kinds.add(problem.kind)
                    lines.append(f"Warning: {problem.text}")
        return lines


@contextmanager
def watching_health(
    kafka: Kafka, topic_prefix: str, report: Callable[[str], None], settle_seconds: float = SETTLE_SECONDS
) -> Iterator[None]:
    """Call `report` from another thread with each change of health, until the block ends."""
    stopping = threading.Event()
    changes = HealthChanges(settle_seconds)
    # Tracked separately: a lasting security warning would hide its gateway's recovery from other problems.
    security = HealthChanges(settle_seconds, reports_recovery=False)

    def watch(states: StateReader) -> None:
        while not stopping.wait(_POLL_SECONDS):
            current = problems(states.view) if states.is_caught_up else []
            if trouble := states.trouble:
                current.append(Problem("Kafka", "unavailable", f"{trouble}."))
            now = time.monotonic()
            for line in changes.lines(current, now) + security.lines(security_problems(states.view), now):
                report(line)

    with closing(StateReader(kafka, KafkaTopics(topic_prefix).states)) as states:
        thread = threading.Thread(target=watch, args=(states,), name="health-watch", daemon=True)
        thread.start()
        try:
            yield
        finally:
            stopping.set()
            thread.join()
