"""The presence messages of one partition. Each is published in the transaction that changes its session. Pure."""

from coordinator.sessions.effects import PublishPresence
from sluicemq.contracts.presence_record import PresenceChange
from sluicemq.contracts.session_record import SessionRecord

_LONGEST_REASON = 64  # characters; a remote edge could report any text


class Presence:
    """Numbers the changes."""

    def __init__(self, *, is_enabled: bool) -> None:
        self._is_enabled = is_enabled
        self._sequence = 0

    def changed(
        self, client_id: str, session: SessionRecord, state: str, reason: str, now_ms: int
    ) -> tuple[PublishPresence, ...]:
        """The effects of a change of state."""
        if not self._is_enabled:
            return ()
        # It follows the clock, so that it also rises from one owner or cluster to the next without being stored.
        self._sequence = max(self._sequence + 1, now_ms * 1_000)
        change = PresenceChange(
            client_id,
            state,
            reason[:_LONGEST_REASON],
            now_ms,
            session.node,
            session.user_name,
            session.connection,
            self._sequence,
        )
        return (PublishPresence(change),)
