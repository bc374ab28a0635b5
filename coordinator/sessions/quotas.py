"""Cluster-wide limits on the number of sessions. Pure.

Other owners' counts are those of their last transaction, so concurrent grants can exceed a limit.
"""

from __future__ import annotations

from contracts.session_census import Census
from contracts.session_event import APPLICATION, ConnectRequested
from contracts.session_record import SessionRecord


class Quotas:
    """Rejects new sessions only; an existing one can always be resumed."""

    def __init__(self, sessions: int, applications: int) -> None:
        """Takes the limits; 0 for none."""
        self._sessions = sessions
        self._applications = applications

    def rejects(self, session: SessionRecord | None, event: ConnectRequested, present: Census) -> bool:
        """Whether a CONNECT exceeds a limit, given the client's session and the cluster's count."""
        is_new = session is None and self._sessions > 0
        is_new_application = (
            self._applications > 0
            and event.client_type == APPLICATION
            and event.expiry > 0
            and (session is None or not is_counted_application(session))
        )
        return (is_new and present.sessions >= self._sessions) or (
            is_new_application and present.applications >= self._applications
        )


def is_counted_application(session: SessionRecord) -> bool:
    """Whether a session counts towards the limit on applications."""
    return session.is_persistent and session.client_type == APPLICATION
