"""Checks a restored cluster against what was acknowledged before its backup began.

A message was queued throughout the backup if the original cluster first delivered it afterwards. A restored
session is offline, so its queue need not have what exceeds the limit.
"""

from collections.abc import Iterator, Sequence

from tests.chaos.history import NEVER, Backup, Message, Session
from tests.chaos.verdict.cases import Case, Guarantee
from tests.chaos.verdict.excuses import Cause, Excuse
from tests.chaos.verdict.health import IN_TRANSIT
from tests.chaos.verdict.queues import Queue
from tests.chaos.verdict.receivers import Evidence
from tests.chaos.verdict.repeats import Copies, copies_of
from tests.chaos.verdict.retained import replacing
from tests.chaos.verdict.subscriptions import Reception, receptions


def check_backup(evidence: Evidence) -> Iterator[Case]:
    """Check the sessions, their queues and the retained values of each backup that has been restored."""
    history = evidence.history
    backups = [backup for backup in history.backups if backup.restored]
    if not backups:
        return
    for session in history.sessions:
        yield from (
            _check_session(backup, session.client) for backup in backups if _lasts_through(session, backup)
        )
    for subscriber in evidence.subscribers:
        own = [backup for backup in backups if _lasts_through(subscriber.session, backup)]
        if own and not subscriber.is_member:
            yield from _check_queue(evidence, own, subscriber.queue)
    for group in evidence.groups:
        if all(member.is_persistent for member in group.members):  # What a clean member holds is not saved.
            yield from _check_queue(evidence, backups, group.queue)
    for backup in backups:
        yield from _check_values(evidence, backup)


def _lasts_through(session: Session, backup: Backup) -> bool:
    had_begun = any(connection.accepted_at < backup.began_at for connection in session.connections)
    return session.is_persistent and had_begun and backup.ended_at < session.ended_at


def _check_session(backup: Backup, client: str) -> Case:
    case = Case(Guarantee.BACKUP, "sessions")
    if any(found.client == client and found.connections[0].session_present for found in backup.restored):
        return case
    return case.violated(f"{client} has no session in the backup of {backup.began_at:.1f} s")


def _check_queue(evidence: Evidence, backups: Sequence[Backup], queue: Queue) -> Iterator[Case]:
    name, sessions = queue.name, queue.sessions
    clients, original = {session.client for session in sessions}, copies_of(sessions)
    received = [reception for session in sessions for reception in receptions(evidence.history, session)]
    for backup in backups:
        restored = copies_of([found for found in backup.restored if found.client in clients])
        for key, message in _queued_throughout(backup, received, original).items():
            case = Case(
                Guarantee.BACKUP, "delayed" if message.delay else "shared" if len(clients) > 1 else "queued"
            )
            if key in restored:
                yield case
            elif not queue.may_have_trimmed(message, backup.ended_at):
                description = (
                    f"{message.described} is missing for {name} in the backup of {backup.began_at:.1f} s"
                )
                causes = _at_edge(evidence, message, backup, name)
                yield case.violated(description, NEVER).unless(*causes)
        if backup.is_exact:
            yield from _check_exactly_once(backup, name, original, restored)


def _queued_throughout(
    backup: Backup, received: Sequence[Reception], original: Copies
) -> dict[tuple[str, int], Message]:
    return {
        key: message
        for reception in received
        for start, end in reception.held()
        if backup.ended_at < end
        for message in reception.messages
        if start < message.sent_at
        and message.acknowledged_at < backup.began_at
        and (key := (message.topic, message.number)) in original
        and original[key][0].arrival.at > backup.ended_at
        and min(reception.levels(message.sent_at, backup.ended_at)) > 0
    }


def _check_exactly_once(backup: Backup, name: str, original: Copies, restored: Copies) -> Iterator[Case]:
    """A QoS 2 message is saved once, and only as a resend if its receiver already had it."""
    case = Case(Guarantee.BACKUP, "exact")
    for (topic, number), copies in restored.items():
        arrivals = [copy.arrival for copy in original.get((topic, number), ()) if not copy.arrival.retain]
        if not arrivals or arrivals[0].qos < 2:
            continue
        was_received = arrivals[0].at < backup.began_at
        if len(copies) > 1 or (was_received and not copies[0].arrival.dup):
            yield case.violated(f"{topic}#{number} would reach {name} twice after an exact backup")
        else:
            yield case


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
            causes = _at_edge(evidence, value, backup, topic)
            if number >= 0:
                causes += replacing(evidence.health, messages[number], value, f"{value} in the backup", 1)
            yield case.violated(f"the retained value {value.described} is missing", NEVER).unless(*causes)


def _at_edge(evidence: Evidence, message: Message, backup: Backup, whom: str) -> list[Cause]:
    """The cause, if a message can still have been in a spool. The command waits for an uplink, or warns of it."""
    edge, health, at = message.sent_through[-1], evidence.health, backup.began_at

    def is_there(message: Message) -> bool:
        if message.sent_through[-1] != edge or not message.acknowledged_at < at < message.delivered_at:
            return False
        return at < health.cluster.after(health.ready_at(message) - message.delay, IN_TRANSIT)

    is_out_of_reach = bool(evidence.history.nodes[edge].spools) or edge in backup.unforwarded
    if not (is_out_of_reach and is_there(message)):
        return []
    bound = sum(is_there(message) for messages in evidence.history.published.values() for message in messages)
    return [Cause(Excuse.AT_EDGE, f"the backup's start at {edge}, for {whom}", at, bound)]
