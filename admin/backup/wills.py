"""Keeps the delayed wills that are published during a backup: too late for its queues, and gone from its sessions."""

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from admin.backup.entries import Entry, Session
from admin.backup.logs import Logs
from admin.backup.sessions import StoredSession, read_sessions


def read_wills(logs: Logs, now_ms: int) -> dict[str, Session]:
    """By client id, the sessions whose will's delay is running, without their other state."""
    return {
        entry.client_id: replace(entry.entry([], {}, now_ms), subscriptions=[], inbound=[])
        for entry in read_sessions(logs, now_ms)
        if isinstance(entry, StoredSession) and entry.will
    }


def with_wills(entries: Iterable[Entry], earlier: dict[str, Session]) -> Iterator[Entry]:
    """Put the wills of `read_wills` back, unless their clients have returned in time [MQTT-3.1.3-9]."""
    unseen = dict(earlier)
    for entry in entries:
        if isinstance(entry, Session) and (before := unseen.pop(entry.client_id, None)) and before.will:
            due_at_ms = min(before.will.due_at_ms, before.ended_at_ms + 1_000 * before.expiry)
            if not before.connected_at_ms < entry.connected_at_ms < due_at_ms:
                entry.will = entry.will or before.will
        yield entry
    # These sessions have ended. Restored, they expire at once, which publishes their wills.
    yield from (replace(will, expiry=1) for will in unseen.values())
