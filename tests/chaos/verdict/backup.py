"""Checks a restored cluster against what was acknowledged before its backup began.

A message was queued throughout the backup if the original cluster first delivered it afterwards.
"""

from collections.abc import Iterator, Sequence

from tests.chaos.history import NEVER, Backup, Message, Session
from tests.chaos.verdict.cases import Case, Guarantee
from tests.chaos.verdict.excuses import Cause, Excuse
from tests.chaos.verdict.health import IN_TRANSIT
from tests.chaos.verdict.receivers import Evidence
from tests.chaos.verdict.repeats import copies_of
from tests.chaos.verdict.retained import replacing
from tests.chaos.verdict.subscriptions import receptions, share_groups, share_members


def check_backup(evidence: Evidence) -> Iterator[Case]:
    """Check the sessions, their queues and the retained values, once the backup has been restored."""
    history, backup = evidence.history, evidence.history.backup
    if backup is None or not backup.restored:
        return
    resumed = {
        restored_session.client
        for restored_session in backup.restored
        if restored_session.connections[0].session_present
    }
    members, case = share_members(history), Case(Guarantee.BACKUP, "sessions")
    for session in history.sessions:
        if session.is_persistent:
            yield case if session.client in resumed else case.violated(f"{session.client} has no session")
            if session.client not in members:
                yield from _check_queue(evidence, backup, session.client, [session])
    for group, sessions in share_groups(history).items():
        if all(session.is_persistent for session in sessions):  # What a clean member holds is not saved.
            yield from _check_queue(evidence, backup, group, sessions)
    yield from _check_values(evidence, backup)


def _check_queue(
    evidence: Evidence, backup: Backup, name: str, sessions: Sequence[Session]
) -> Iterator[Case]:
    clients, original = {session.client for session in sessions}, copies_of(sessions)
    restored = copies_of(
        [restored_session for restored_session in backup.restored if restored_session.client in clients]
    )
    queued = {
        key: message
        for session in sessions
        for reception in receptions(evidence.history, session)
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
        else:
            causes = _at_edge(evidence, message, backup.began_at, name)
            yield case.violated(f"{message.described} is missing for {name}", NEVER).unless(*causes)


def _check_values(evidence: Evidence, backup: Backup) -> Iterator[Case]:
    case, began_at = Case(Guarantee.BACKUP, "retained"), backup.began_at
    readers = [session for session in backup.restored if not session.is_persistent]
    found = {
        arrival.topic: arrival.number for reader in readers for arrival in reader.arrivals if arrival.retain
    }
    for topic, messages in evidence.history.published.items():
        values = [message for message in messages if message.retain and message.acknowledged_at < began_at]
        number = found.get(topic, -1)
        if values and number >= values[-1].number:
            yield case
        for value in (later_value for later_value in values if later_value.number > number):
            causes = _at_edge(evidence, value, began_at, topic)
            if number >= 0:
                causes += replacing(evidence.health, messages[number], value, f"{value} in the backup", 1)
            yield case.violated(f"the retained value {value.described} is missing", NEVER).unless(*causes)


def _at_edge(evidence: Evidence, message: Message, at: float, whom: str) -> list[Cause]:
    """The cause, if a message can still have been in an edge's spool or uplink when the backup began."""
    edge, health = message.sent_through[-1], evidence.health

    def is_there(message: Message) -> bool:
        if message.sent_through[-1] != edge or not message.acknowledged_at < at < message.delivered_at:
            return False
        return at < health.cluster.after(health.ready_at(message) - message.delay, IN_TRANSIT)

    if not (evidence.history.nodes[edge].is_edge and is_there(message)):
        return []
    bound = sum(is_there(message) for messages in evidence.history.published.values() for message in messages)
    return [Cause(Excuse.AT_EDGE, f"the backup's start at {edge}, for {whom}", at, bound)]
