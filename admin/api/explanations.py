"""A human-readable summary of a session."""

from admin.clients.queued import ApplicationMessages, DeviceMessages
from admin.diagnosis.logins import login_notes
from admin.formatting import ago, counted, duration, exact_duration, timestamp
from sluicemq.contracts.session_event import NEVER
from sluicemq.contracts.session_record import CONNECTED, SessionRecord, StoredWill


def explain(
    session: SessionRecord, subscriptions: int, messages: DeviceMessages | ApplicationMessages | None,
    will: StoredWill | None, now_ms: int,
) -> str:  # fmt: skip
    """Describe the session as of `now_ms` (Unix time)."""
    sentences = [
        _connection(session, now_ms),
        _expiry(session, now_ms),
        _subscribed(subscriptions),
        _queued(session, messages),
    ]
    if will is not None and session.state == CONNECTED:
        sentences.append(f"If the connection is lost, its will is published to {will.will.topic!r}.")
    if session.is_cleared:
        sentences.append(
            "An administrator has cleared its session, which is deleted when the connection closes."
        )
    if session.warning:
        sentences.append(f"Note: {session.warning}.")
    sentences += login_notes(session, now_ms)
    return " ".join(filter(None, sentences))


def _connection(session: SessionRecord, now_ms: int) -> str:
    place = f" from {session.address}" if session.address else ""
    if session.state == CONNECTED:
        since = duration((now_ms - session.connected_at_ms) / 1000)
        return f"Connected to {session.node}{place} for {since}."
    return f"Its last connection, to {session.node}{place}, ended {ago(session.ended_at_ms, now_ms)}."


def _expiry(session: SessionRecord, now_ms: int) -> str:
    if session.expiry == NEVER:
        return "Its session never expires."
    if session.expires_at_ms is not None:
        ends = ago(session.expires_at_ms, now_ms)
        return f"Its session expires {ends} ({timestamp(session.expires_at_ms)}) unless it reconnects."
    if not session.expiry:
        return "Its session ends with its connection."
    return f"Its session expires {exact_duration(session.expiry)} after it disconnects."


def _subscribed(subscriptions: int) -> str:
    if not subscriptions:
        return "It has no subscriptions."
    return f"It has {counted(subscriptions, 'subscription')}."


def _queued(session: SessionRecord, messages: DeviceMessages | ApplicationMessages | None) -> str:
    if messages is None:
        return "Messages are not queued while it is offline."
    if messages.detail:
        return f"The queued-message count is unavailable: {messages.detail}."
    if isinstance(messages, ApplicationMessages):
        return f"Unacknowledged records in its Kafka topic: {messages.lag}."
    if messages.stored:
        until = "it acknowledges them" if session.state == CONNECTED else "it reconnects"
        waiting = f"{counted(messages.stored, 'message')} {'is' if messages.stored == 1 else 'are'}"
        return f"{waiting} queued in the store until {until}."
    return "No messages are queued in the store."
