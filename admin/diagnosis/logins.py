"""Says in words who else has tried a session's client id, and who may have the session next."""

from admin.formatting import ago
from sluicemq.contracts.session_record import SessionRecord


def login_notes(session: SessionRecord, now_ms: int) -> list[str]:
    """Sentences about a refused CONNECT and an open handover."""
    notes = []
    if (refusal := login_refusal(session, now_ms)) is not None:
        notes.append(f"Note: {refusal}.")
    if session.successor:
        notes.append(f"The session is handed over to {session.successor!r}, which gets it by connecting.")
    return notes


def login_refusal(session: SessionRecord, now_ms: int) -> str | None:
    """Why the latest CONNECT of another login was refused; None if there was none, or it would be accepted now."""
    refused = session.refused
    if refused is None or refused.login.is_among(session.successor):
        return None
    place = f" from {refused.address}" if refused.address else ""
    return (
        f"the session belongs to {session.login}, so a CONNECT by {refused.login}{place} was refused"
        f" {ago(refused.at_ms, now_ms)}. If that is the same device, hand the session over to it"
    )
