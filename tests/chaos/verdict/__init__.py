"""Judges a history by the guarantees of docs/guarantees.md. No I/O, and no knowledge of how the cluster is run."""

from collections import Counter
from collections.abc import Iterable

from tests.chaos.history import History
from tests.chaos.verdict.access import check_access
from tests.chaos.verdict.backup import check_backup
from tests.chaos.verdict.bystanders import check_bystanders
from tests.chaos.verdict.cases import Case, Guarantee, Row, Verdict
from tests.chaos.verdict.ceiling import Ceiling
from tests.chaos.verdict.connections import check_sessions, check_wills
from tests.chaos.verdict.deliveries import check_acknowledgements, check_deliveries, check_refusals
from tests.chaos.verdict.drops import check_drops
from tests.chaos.verdict.duplicates import check_duplicates
from tests.chaos.verdict.exclusive import check_exclusive_filters
from tests.chaos.verdict.excuses import Cause
from tests.chaos.verdict.initial_messages import check_initial_messages
from tests.chaos.verdict.losses import check_losses
from tests.chaos.verdict.options import check_options
from tests.chaos.verdict.order import check_order
from tests.chaos.verdict.presence import check_presence
from tests.chaos.verdict.receivers import Evidence
from tests.chaos.verdict.resends import check_resends
from tests.chaos.verdict.retained import check_retained
from tests.chaos.verdict.shares import check_shares
from tests.chaos.verdict.waits import check_waits

__all__ = ["Guarantee", "Verdict", "judge"]

_CHECKS = (
    check_acknowledgements,
    check_refusals,
    check_deliveries,
    check_options,
    check_losses,
    check_resends,
    check_duplicates,
    check_order,
    check_initial_messages,
    check_shares,
    check_exclusive_filters,
    check_retained,
    check_wills,
    check_sessions,
    check_waits,
    check_presence,
    check_backup,
    check_bystanders,
    check_access,
)


def judge(history: History) -> Verdict:
    """Apply every check. What was not yet due when a run was aborted is left out."""
    applies = {
        Guarantee.BACKUP: any(backup.restored for backup in history.backups),
        Guarantee.PRESENCE: history.presence is not None,
        Guarantee.DROPS: history.drops is not None,
        Guarantee.BYSTANDERS: history.waits is not None,
        Guarantee.ACCESS: history.logins is not None,
    }
    rows, used = (
        {guarantee: Row() for guarantee in Guarantee if applies.get(guarantee, True)},
        Counter[Cause](),
    )
    ceiling = Ceiling()

    def add(cases: Iterable[Case]) -> None:
        for case, count in Counter(cases).items():
            if case.due_at <= history.aborted_at:
                ceiling.add(case, count, rows[case.guarantee].add(case, count, used))

    evidence = Evidence(history)
    for check in _CHECKS:
        add(check(evidence))
    add(check_drops(evidence, used))
    add(ceiling.check())
    return Verdict(rows)
