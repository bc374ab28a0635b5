"""Adds and removes a subscription in all in-memory structures. It writes no subscription record."""

from __future__ import annotations

from dataclasses import dataclass

from contracts import session_event
from contracts.shared_record import is_group
from contracts.subscription_record import APPLICATION_KIND
from edge.gateway.connections.connection import Connection
from edge.gateway.matching.local import LocalSubscriptions, Subscription
from edge.gateway.subscriptions.deduplication import DeduplicationOffsets
from edge.gateway.subscriptions.quota import SubscriptionQuota
from edge.gateway.subscriptions.retained.service import RetainedDelivery
from edge.gateway.subscriptions.share_members import ShareMembers
from edge.gateway.subscriptions.writer import kind_of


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

    def get(self, connection: Connection, filter: str) -> Subscription | None:
        """A connection's subscription to exactly this filter."""
        return self.local.holders(filter).get(connection)

    def add(self, connection: Connection, wanted: session_event.Subscription) -> None:
        """Start delivering a filter, or replace its options."""
        is_new = not self.local.holds(connection, wanted.filter)
        if self.local.add(connection, wanted.filter, Subscription.of(wanted)):
            self.offsets.hold(wanted.filter)
        if is_new:
            self.quota.changed(connection, wanted.filter, 1)
        if is_application_share(connection, wanted.filter):
            self.shares.join(connection, wanted.filter, wanted.qos)

    def remove(self, connection: Connection, filter: str) -> None:
        """Stop delivering a held filter [MQTT-3.10.4-2]."""
        if self.local.remove(connection, filter):
            self.offsets.forget(filter)
        self.quota.changed(connection, filter, -1)
        self.retained.ended(connection, filter)
        if is_application_share(connection, filter):
            self.shares.leave(connection, filter)
