"""Registers this node's persistent APPLICATIONs with the dispatchers of their share groups."""

from collections.abc import Callable, Iterable

from edge.gateway.connections.connection import Connection
from edge.gateway.connections.pending_records import PendingRecords
from edge.gateway.link.replies import ask
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.contracts.link.application_shares import JoinShare, LeaveShare, PrepareShare, ShareRejection
from sluicemq.contracts.link.messages import CoordinatorChanged
from sluicemq.contracts.link.port import Link

_REASONS = {
    ShareRejection.NO_TOPIC: ReasonCode.IMPLEMENTATION_SPECIFIC_ERROR,
    ShareRejection.UNAVAILABLE: ReasonCode.UNSPECIFIED_ERROR,
    ShareRejection.QUOTA: ReasonCode.QUOTA_EXCEEDED,
}


class ShareMembers:
    """The edge's side of `sluicemq.contracts.link.application_shares`."""

    def __init__(self, link: Link) -> None:
        self._link = link
        self._joined: dict[tuple[Connection, str], JoinShare] = {}
        self._leaving = PendingRecords()
        link.listen(CoordinatorChanged, self._rejoin)

    async def prepare(self, groups: Iterable[str]) -> dict[str, int]:
        """Check groups before a client subscribes; returns the reason codes of those that are rejected."""
        answers = {group: ask(self._link, PrepareShare(group)) for group in dict.fromkeys(groups)}
        rejections = {group: (await answer).rejection for group, answer in answers.items()}
        return {group: _REASONS[rejection] for group, rejection in rejections.items() if rejection}

    def join(self, connection: Connection, group: str, qos: int) -> None:
        """Add a member, or change its QoS."""
        request = self._joined[connection, group] = JoinShare(connection.id, group, connection.client_id, qos)
        self._link.send(request)

    def leave(self, connection: Connection, group: str) -> None:
        """Remove a member."""

        def left(_: object) -> None:
            # A new coordinator may have got the repeated query after the client's next join.
            if (request := self._joined.get((connection, group))) is not None:
                self._link.send(request)
            self._leaving.done(connection.client_id)

        self._leaving.add(connection.client_id)
        self._joined.pop((connection, group), None)
        self._link.ask(LeaveShare(connection.id, group), left)

    def when_left(self, client_id: str, settled: Callable[[], None]) -> None:
        """Call back once the groups that a client has left write nothing more for it, which may be now."""
        self._leaving.when_none(client_id, settled)

    def _rejoin(self, _: CoordinatorChanged) -> None:
        for (connection, _group), request in self._joined.items():
            if not connection.is_fenced:
                self._link.send(request)
