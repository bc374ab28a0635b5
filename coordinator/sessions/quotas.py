"""Cluster-wide limits on the number of sessions and the bytes of wills. Pure.

Other owners' counts are those of their last transaction, so concurrent grants can exceed a limit.
"""

from collections.abc import Callable

from sluicemq.contracts.quotas import fits
from sluicemq.contracts.session_census import Census
from sluicemq.contracts.session_event import APPLICATION, ConnectRequested
from sluicemq.contracts.session_record import SessionRecord
from sluicemq.formats.mount_points import TENANT_ID_PREFIX


class Quotas:
    """An existing session can always be resumed, though perhaps not with a large will."""

    def __init__(
        self,
        sessions: int,
        applications: int,
        will_bytes: int = 0,
        is_tenant_full: Callable[[str], bool] = lambda _client_id: False,
    ) -> None:
        """Takes the limits; 0 for none. That of wills is one partition's share."""
        self._is_tenant_full = is_tenant_full
        self._will_bytes = will_bytes
        self._sessions = sessions
        self._applications = applications

    def rejects_will(self, stored: int, growth: int) -> bool:
        """Whether a CONNECT's will exceeds the limit, given the bytes of the partition's wills and what it adds."""
        return growth > 0 and not fits(stored + growth, self._will_bytes)

    def rejects_for_tenant(self, client_id: str) -> bool:
        """Whether a new session would exceed the limit of its client's tenant."""
        return client_id.startswith(TENANT_ID_PREFIX) and self._is_tenant_full(client_id)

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
