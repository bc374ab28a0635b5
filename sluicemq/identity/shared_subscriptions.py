"""Definitions of shared-subscription topics for APPLICATION clients: one Kafka topic per filter.

This is the desired state; `sluicemq share` creates the Kafka topics and reconciles them with it.
"""

from dataclasses import dataclass

from sqlalchemy import delete, select

from sluicemq.formats.errors import TopicError
from sluicemq.formats.topics import parse_share, validate_filter
from sluicemq.identity.changes import record_change
from sluicemq.identity.credentials_row import key_of
from sluicemq.identity.database import Database, Group, delete_rows
from sluicemq.identity.errors import EntryNotFoundError, InvalidError
from sluicemq.identity.models import SharedSubscriptionRow


@dataclass(frozen=True, slots=True)
class SharedSubscription:
    """The definition of a shared-subscription topic."""

    filter: str
    """Without `$share/<group>/`, since all groups use the same topic."""
    partitions: int


class SharedSubscriptions:
    """The repository of shared-subscription topics.

    Blocking: call it in a thread. Every method raises `DatabaseUnavailableError` if the database is unavailable.
    """

    def __init__(self, database: Database) -> None:
        self._database = database

    def list(self) -> list[SharedSubscription]:
        """All definitions, sorted by filter."""
        with self._database.reading() as session:
            rows = session.scalars(select(SharedSubscriptionRow).order_by(SharedSubscriptionRow.filter))
            return [SharedSubscription(row.filter, row.partitions) for row in rows]

    def put(self, *subscriptions: SharedSubscription) -> None:
        """Store definitions atomically, updating the partition count of existing ones.

        Raises:
            InvalidError: A definition is invalid.
        """
        for subscription in subscriptions:
            _check(subscription)
        with self._database.changing(Group.SHARED_SUBSCRIPTIONS) as (session, _):
            for subscription in subscriptions:
                key = key_of(subscription.filter)
                session.merge(
                    SharedSubscriptionRow(
                        filter_key=key, filter=subscription.filter, partitions=subscription.partitions
                    )
                )
        for stored in subscriptions:
            record_change(
                f"Stored the shared subscription {stored.filter}",
                filter=stored.filter,
                partitions=stored.partitions,
            )

    def remove(self, filter: str) -> None:
        """Remove a filter's definition.

        Raises:
            EntryNotFoundError: It does not exist.
        """
        with self._database.changing(Group.SHARED_SUBSCRIPTIONS) as (session, _):
            gone = delete(SharedSubscriptionRow).where(SharedSubscriptionRow.filter_key == key_of(filter))
            if not delete_rows(session, gone):
                raise EntryNotFoundError(f"there is no shared subscription for {filter!r}")
        record_change(f"Removed the shared subscription {filter}", filter=filter)


def _check(subscription: SharedSubscription) -> None:
    try:
        validate_filter(subscription.filter)
        is_group = parse_share(subscription.filter) is not None
    except TopicError as error:
        raise InvalidError(str(error)) from None
    if is_group:
        raise InvalidError(
            f"{subscription.filter!r} names a group: give the filter alone, all groups share it"
        )
    if subscription.partitions < 1:
        raise InvalidError(f"invalid partition count {subscription.partitions}: use at least 1")
