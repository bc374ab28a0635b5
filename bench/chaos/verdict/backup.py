"""Checks a restored cluster against what was acknowledged before its backup began.

A message was queued throughout the backup if the original cluster first delivered it afterwards.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from bench.chaos.history import NEVER, Backup, History, Message, Session
from bench.chaos.verdict.cases import Case, Guarantee
from bench.chaos.verdict.retained import LATE_PUBLISH, may_replace
from bench.chaos.verdict.shares import copies_of
from bench.chaos.verdict.subscriptions import receptions, share_groups, share_members


def check_backup(history: History) -> Iterator[Case]:
    """Check the sessions, their queues and the retained values, once the backup has been restored."""
    backup = history.backup
    if backup is None or not backup.restored:
        return
    resumed = {one.client for one in backup.restored if one.connections[0].session_present}
    members, case = share_members(history), Case(Guarantee.BACKUP, "sessions")
    for session in history.sessions:
        if session.is_persistent:
            yield case if session.client in resumed else case.violated(f"{session.client} has no session")
            if session.client not in members:
                yield from _check_queue(history, backup, session.client, [session])
    for group, sessions in share_groups(history).items():
        if all(one.is_persistent for one in sessions):  # What a clean member holds is not saved.
            yield from _check_queue(history, backup, group, sessions)
    yield from _check_values(history, backup)


def _check_queue(history: History, backup: Backup, name: str, sessions: Sequence[Session]) -> Iterator[Case]:
    clients, original = {one.client for one in sessions}, copies_of(sessions)
    restored = copies_of([one for one in backup.restored if one.client in clients])
    queued = {
        key: message
        for session in sessions
        for reception in receptions(history, session)
        for start, end in reception.held()
        if backup.ended_at < end
        for message in reception.messages
        if start < message.sent_at
        and message.acknowledged_at < backup.began_at
        and (key := (message.topic, message.number)) in original
        and original[key][0].arrival.at > backup.ended_at
        and min(reception.levels(message.sent_at, backup.ended_at)) > 0
    }
    for key, message in queued.items():
        case = Case(
            Guarantee.BACKUP, "delayed" if message.delay else "shared" if len(clients) > 1 else "queued"
        )
        if key in restored:
            yield case
        elif _may_be_at_edge(history, message, backup.began_at):
            yield case.excused("still at an edge")
        else:
            yield case.violated(f"{message.described} is missing for {name}", NEVER)


def _check_values(history: History, backup: Backup) -> Iterator[Case]:
    case, began_at = Case(Guarantee.BACKUP, "retained"), backup.began_at
    readers = [session for session in backup.restored if not session.is_persistent]
    found = {one.topic: one.number for reader in readers for one in reader.arrivals if one.retain}
    for topic, messages in history.published.items():
        values = [
            one
            for one in messages
            if one.retain and one.acknowledged_at < began_at and not _may_be_at_edge(history, one, began_at)
        ]
        if not values:
            continue
        number = found.get(topic, -1)
        if number >= values[-1].number:
            yield case
        elif number >= 0 and may_replace(messages[number], values[-1]):
            yield case.excused(LATE_PUBLISH)
        else:
            yield case.violated(f"the retained value {values[-1].described} is missing", NEVER)


def _may_be_at_edge(history: History, message: Message, at: float) -> bool:
    return history.nodes[message.sent_through[-1]].is_edge and message.delivered_at > at
