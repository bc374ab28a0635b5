"""Adds and removes a subscription in all in-memory structures. It writes no subscription record.

A subscription is *confirmed* while the log and its session's owner are known to have it as it is held here. Repeating
it then needs no record. A shared subscription is never confirmed, because its record also marks the member as online.
"""

from dataclasses import dataclass, field

from edge.gateway.connections.connection import Connection
from edge.gateway.matching.local import LocalSubscriptions, Subscription
from edge.gateway.subscriptions.deduplication import DeduplicationOffsets
from edge.gateway.subscriptions.quota import SubscriptionQuota
from edge.gateway.subscriptions.retained.service import RetainedDelivery
from edge.gateway.subscriptions.share_members import ShareMembers
from edge.gateway.subscriptions.writer import kind_of
from sluicemq.contracts import session_event
from sluicemq.contracts.shared_record import is_group
from sluicemq.contracts.subscription_record import APPLICATION_KIND


def is_application_share(connection: Connection, filter: str) -> bool:
    """Whether this is a shared subscription of a persistent APPLICATION."""
    return is_group(filter) and kind_of(connection) == APPLICATION_KIND


@dataclass(frozen=True)
class Registry:
    """The structures that must agree on which connection holds which filter."""

    local: LocalSubscriptions[Connection]
    offsets: DeduplicationOffsets
    shares: ShareMembers
    retained: RetainedDelivery
    quota: SubscriptionQuota
    _unconfirmed: dict[tuple[Connection, str], session_event.Subscription | None] = field(
        default_factory=dict
    )
    """The version that `confirm` may confirm; None after a contradiction."""

    def get(self, connection: Connection, filter: str) -> Subscription | None:
        """A connection's subscription to exactly this filter."""
        return self.local.holders(filter).get(connection)

    def add(self, connection: Connection, wanted: session_event.Subscription) -> None:
        """Start delivering a filter, or replace its options. It is unconfirmed."""
        self._unconfirmed[connection, wanted.filter] = wanted
        is_new = not self.local.holds(connection, wanted.filter)
        if self.local.add(connection, wanted.filter, Subscription.of(wanted)):
            self.offsets.hold(wanted.filter)
        if is_new:
            connection.filters = self.local.view(connection)
            self.quota.changed(connection, wanted.filter, 1)
        if is_application_share(connection, wanted.filter):
            self.shares.join(connection, wanted.filter, wanted.qos)

    def remove(self, connection: Connection, filter: str) -> None:
        """Stop delivering a held filter [MQTT-3.10.4-2]."""
        self._unconfirmed.pop((connection, filter), None)
        if self.local.remove(connection, filter):
            self.offsets.forget(filter)
        self.quota.changed(connection, filter, -1)
        self.retained.ended(connection, filter)
        if is_application_share(connection, filter):
            self.shares.leave(connection, filter)

    def is_confirmed(self, connection: Connection, filter: str) -> bool:
        """Whether a held filter is confirmed."""
        return (connection, filter) not in self._unconfirmed

    def is_pending(self, connection: Connection, added: session_event.Subscription) -> bool:
        """Whether an argument of `add` has been neither confirmed, contradicted, replaced nor removed since."""
        return self._unconfirmed.get((connection, added.filter)) is added

    def confirm(self, connection: Connection, added: session_event.Subscription) -> None:
        """The records of an argument of `add` are durable."""
        if self.is_pending(connection, added) and not is_group(added.filter):
            del self._unconfirmed[connection, added.filter]

    def contradict(self, connection: Connection, filter: str) -> None:
        """A held filter stays unconfirmed until it is added again."""
        self._unconfirmed[connection, filter] = None
