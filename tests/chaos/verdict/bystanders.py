"""Checks that a client whom no fault concerns is served at once, whatever other clients and the store do."""

from collections.abc import Iterator

from tests.chaos.history import CONNACK, GATEWAY, KAFKA, NEVER, PUBACK, ROUTER, History, Wait
from tests.chaos.verdict.cases import Case, Guarantee
from tests.chaos.verdict.receivers import Evidence

BOUND = 3.0
"""Seconds for each answer. A dispatcher may spend one on other groups, and everything else takes a tenth of that."""


def check_bystanders(evidence: Evidence) -> Iterator[Case]:
    """A wait counts unless a fault that concerns it was in effect during its first `BOUND` seconds."""
    history = evidence.history
    for wait in history.waits or ():
        case, due_at = Case(Guarantee.BYSTANDERS, wait.answer), wait.began_at + BOUND
        if _is_concerned(history, wait, due_at):
            continue
        if wait.ended_at <= due_at:
            yield case
            continue
        waited = "in vain" if wait.ended_at == NEVER else f"for {wait.ended_at - wait.began_at:.1f} s"
        violation = (
            f"{wait.client}@{wait.node} waited {waited} for its {wait.answer}, from {wait.began_at:.1f} s"
        )
        yield case.violated(violation, due_at)


def _is_concerned(history: History, wait: Wait, until: float) -> bool:
    """Any coordinator can own its session. It needs neither the store nor the sink, nor an edge but its own."""
    roles = (GATEWAY, KAFKA) if wait.answer in (CONNACK, PUBACK) else (GATEWAY, KAFKA, ROUTER)
    return any(
        fault.reaches(wait.began_at, until)
        for fault in (*history.failures, *history.offline, *history.stalls)
        if fault.role in roles or fault.component == wait.node
    )
