"""Checks that an exclusive filter has one holder at a time, and is refused only while another client may have it."""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from sluicemq.formats.topics import is_exclusive
from tests.chaos.history import NEVER, Change, Session
from tests.chaos.verdict.cases import Case, Guarantee
from tests.chaos.verdict.health import RECENT
from tests.chaos.verdict.periods import Period
from tests.chaos.verdict.receivers import Evidence
from tests.chaos.verdict.subscriptions import held

_Claimant = tuple[Session, list[Change]]
"""A session, and its changes of one filter."""


def check_exclusive_filters(evidence: Evidence) -> Iterator[Case]:
    """Each claimant is compared with the other clients that have asked for its filter."""
    claimants: dict[str, list[_Claimant]] = defaultdict(list)
    for session in evidence.history.sessions:
        for filter in dict.fromkeys(change.filter for change in session.changes):
            if is_exclusive(filter):
                changes = [change for change in session.changes if change.filter == filter]
                claimants[filter].append((session, changes))
    for of_filter in claimants.values():
        for session, changes in of_filter:
            rivals = [rival for rival in of_filter if rival[0].client != session.client]
            yield from _check_grants(session, changes, rivals)
            yield from _check_refusals(evidence, session, changes, rivals)


def _check_grants(session: Session, changes: Sequence[Change], rivals: Sequence[_Claimant]) -> Iterator[Case]:
    case = Case(Guarantee.SUBSCRIPTIONS, "exclusive filters")
    taken = [period for rival, theirs in rivals for period in held(theirs, rival.ended_at)]
    for granted_at, _ in held(changes, session.ended_at):
        if any(start <= granted_at < end for start, end in taken):
            yield case.violated(
                f"{session.client} got {changes[0].filter} at {granted_at:.1f} s, while another client held it"
            )
        else:
            yield case


def _check_refusals(
    evidence: Evidence, session: Session, changes: Sequence[Change], rivals: Sequence[_Claimant]
) -> Iterator[Case]:
    case, clock = Case(Guarantee.SUBSCRIPTIONS, "refused filters"), evidence.health.of_all(())
    claimed = [
        Period(start, clock.after(end, RECENT))
        for rival, theirs in rivals
        for start, end in _claimed(theirs, rival.ended_at)
    ]
    for refusal in (change for change in changes if change.is_refused):
        if any(period.overlaps(refusal.sent_at, refusal.acknowledged_at) for period in claimed):
            yield case
        else:
            yield case.violated(
                f"{session.client} was refused {refusal.filter} at {refusal.acknowledged_at:.1f} s,"
                " although nobody else had it"
            )


def _claimed(changes: Sequence[Change], session_end: float) -> Iterator[Period]:
    """From each SUBSCRIBE until its refusal, the next UNSUBACK, or the session's end."""
    since = NEVER
    for change in changes:
        if change.qos is not None or change.is_refused:
            since = min(since, change.sent_at)
        if change.qos is None and change.acknowledged_at < NEVER:
            yield Period(since, change.acknowledged_at)
            since = NEVER
    yield Period(since, session_end)
