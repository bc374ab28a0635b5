"""Finds the queued messages that an ended session returns to its share groups.

A QoS 2 message that was sent never goes to another member [MQTT-4.8.2-5]; a QoS 1 message does.
"""

from __future__ import annotations

from collections.abc import Iterator

from contracts import publish_record
from contracts.persisted_record import Message
from coordinator.forwarding.backlogs import Backlogs
from coordinator.sessions.effects import Release
from sluicemq.formats.errors import RecordError


class Releases:
    """Reads the queues of ended sessions."""

    def __init__(self, backlogs: Backlogs | None) -> None:
        """`backlogs` is None without a session store."""
        self._backlogs = backlogs

    def returned(self, release: Release) -> list[Message]:
        """The messages to return, oldest first. The session's tombstones must be durable.

        Raises:
            KafkaException, StoreUnavailableError, StaleStateError: The queue cannot be read.
        """
        if self._backlogs is None:
            return []
        return list(returned_of(release, self._backlogs.read(release.client_id)))

    def cancel(self) -> None:
        """Make the current read fail soon."""
        if self._backlogs is not None:
            self._backlogs.cancel()

    def close(self) -> None:
        """Disconnect. No read may be in progress."""
        if self._backlogs is not None:
            self._backlogs.close()


def returned_of(release: Release, queued: list[Message]) -> Iterator[Message]:
    """The queued messages that other members may receive."""
    granted = {subscription.filter: subscription.qos for subscription in release.subscriptions}
    for message in queued:
        try:
            published = publish_record.decode(message.topic.encode(), b"", message.headers).qos
        except RecordError:
            continue
        qos = min(published, granted.get(message.filter, 0))
        was_sent = release.sent is None or message.offset in release.sent
        if qos == 1 or (qos == 2 and not was_sent):
            yield message
