"""Keeps a persistent session for the login that made it, until an operator hands it over (I30). Pure.

Two customers may both name a device `sensor-1`. If the second one got the session, it would inherit the first one's
queue, or discard it with Clean Start. So its CONNECT is refused, and changes nothing but the session's `refused`.
"""

from sluicemq.contracts.login import Login
from sluicemq.contracts.session_record import SessionRecord


def excludes(session: SessionRecord, login: Login, now_ms: int) -> bool:
    """Whether a CONNECT with this login must be refused."""
    if not session.is_persistent or session.is_cleared or session.has_expired(now_ms):
        return False
    return not (session.login.admits(login) or login.is_among(session.successor))
