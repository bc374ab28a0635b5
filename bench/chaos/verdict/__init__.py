"""Judges a history by the guarantees of docs/guarantees.md. No I/O, and no knowledge of how the cluster is run."""

from __future__ import annotations

from collections import Counter
from itertools import chain

from bench.chaos.history import History
from bench.chaos.verdict.backup import check_backup
from bench.chaos.verdict.cases import Guarantee, Row, Verdict
from bench.chaos.verdict.connections import check_sessions, check_wills
from bench.chaos.verdict.deliveries import check_acknowledgements, check_deliveries
from bench.chaos.verdict.presence import check_presence
from bench.chaos.verdict.retained import check_retained
from bench.chaos.verdict.shares import check_shares

__all__ = ["Guarantee", "Verdict", "judge"]

_CHECKS = (
    check_acknowledgements,
    check_deliveries,
    check_shares,
    check_retained,
    check_wills,
    check_sessions,
    check_presence,
    check_backup,
)


def judge(history: History) -> Verdict:
    """Apply every check. What was not yet due when a run was aborted is left out."""
    is_restored = history.backup is not None and history.backup.restored
    applies = {Guarantee.BACKUP: bool(is_restored), Guarantee.PRESENCE: history.presence is not None}
    rows = {one: Row() for one in Guarantee if applies.get(one, True)}
    for case, count in Counter(chain.from_iterable(check(history) for check in _CHECKS)).items():
        if case.due_at <= history.aborted_at:
            rows[case.guarantee].add(case, count)
    return Verdict(rows)
