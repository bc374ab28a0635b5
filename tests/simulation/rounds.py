"""Runs many searches side by side, so that no core repeats what another is about to find."""

from tests.simulation.seed import run_attempts


def run_in_rounds(searches, results, jobs):
    """Each search yields attempts, and finds each one's run in `results` before it yields the next.

    A round has one attempt of every search that goes on, so an interrupted run has tried them all alike.
    """
    while attempts := list(filter(None, (next(search, None) for search in searches))):
        distinct = {(attempt.change, attempt.seed): attempt for attempt in attempts}
        for attempt, result in run_attempts(distinct.values(), jobs):
            results.add(result, attempt.change)
