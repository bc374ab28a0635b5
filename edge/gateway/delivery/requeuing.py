"""Declines the queued messages of share groups that a connected client is no longer in.

The node only names them to the session's owner, which returns them to their groups. One that was sent stays with the
client [MQTT-3.10.4-3], [MQTT-4.8.2-5].
"""

from bisect import insort
from collections import deque
from collections.abc import Callable, Container, Sequence
from functools import partial
from operator import attrgetter

from edge.gateway.connections.connection import Connection
from edge.gateway.connections.session_events import SessionEvents
from sluicemq.contracts.application_progress import covers
from sluicemq.contracts.link.port import FENCED, Result
from sluicemq.contracts.persisted_record import Message
from sluicemq.contracts.session_event import MOST_DECLINED, SharesDeclined
from sluicemq.contracts.shared_record import is_qos_2


class Requeuing:
    """For one connection. Its feed calls `sweep` before it sends."""

    def __init__(
        self,
        connection: Connection,
        events: SessionEvents,
        holds: Callable[[str], bool],
        declined: Callable[[Sequence[Message]], None],
    ) -> None:
        """Prepare to decline.

        Args:
            connection: The member.
            events: To its owner.
            holds: Whether the connection has a filter.
            declined: Called after each event, with the messages that are the owner's concern from now on.
        """
        self.sent: Container[int] = ()
        """The offsets that earlier connections have sent."""
        self.is_sent_unknown = False
        """Whether a lost node may have sent whatever it had announced."""
        self._announced = connection.handle.announced if connection.handle else ()
        self.pending: set[int] = set()
        """The offsets whose event is not durable yet."""
        self._connection = connection
        self._events = events
        self._holds = holds
        self._declined = declined
        self._swept = -1

    def unsubscribed(self) -> None:
        """The client has left a group, so the next `sweep` checks the whole queue."""
        self._swept = -1

    def sweep(self, unsent: deque[Message]) -> None:
        """Take the messages to decline from a feed's queue. Each is checked once."""
        if not unsent or unsent[-1].offset <= self._swept:
            return
        new = []
        last = unsent[-1].offset
        while unsent and unsent[-1].offset > self._swept:
            new.append(unsent.pop())
        self._swept = last
        due: list[Message] = []
        for message in reversed(new):
            (due if self._is_due(message) else unsent).append(message)
        for start in range(0, len(due), MOST_DECLINED):
            some = due[start : start + MOST_DECLINED]
            event = SharesDeclined(self._connection.id, tuple(message.offset for message in some))
            self.pending.update(event.offsets)
            self._events.send(self._connection.client_id, event, partial(self._written, unsent, some))

    def _is_due(self, message: Message) -> bool:
        if not message.is_shared or self._holds(message.filter) or message.offset in self.sent:
            return False
        return not (
            self.is_sent_unknown and is_qos_2(message.headers) and covers(self._announced, message.offset)
        )

    def _written(self, unsent: deque[Message], messages: Sequence[Message], result: Result) -> None:
        if result == FENCED:  # the connection is about to end
            return
        self.pending.difference_update(message.offset for message in messages)
        if result.error is not None:  # the client gets them after all
            for message in messages:
                insort(unsent, message, key=attrgetter("offset"))
        self._declined(messages if result.error is None else ())
