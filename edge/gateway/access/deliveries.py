r"""Checks each message against its receiver's subscribe rules (I30).

Authorizing the SUBSCRIBE is not enough: a message may have been queued, or sent once, under other rules or for the
session's earlier login.

A message passes if the rules allow its topic, or a subscription of this client that matches it. The two differ for
patterns: `a/.*` allows `a/#`, which also receives `a`, and `a/\+/b` allows only `a/+/b`.
"""

from edge.gateway.connections.connection import Connection
from identity.rules import Permissions, plain_filter
from sluicemq.formats.system_topics import is_about_clients
from sluicemq.formats.topics import matches

_SEARCH_EVERY = 256  # messages that the rules had to judge; a search looks at all of a client's filters
_REMEMBERED = 4


class DeliveryCheck:
    """For one connection, until its rules change."""

    __slots__ = ("_allowed_filters", "_connection", "_judged", "_permissions")

    def __init__(self, connection: Connection, permissions: Permissions) -> None:
        self._connection = connection
        self._permissions = permissions
        self._allowed_filters: tuple[str, ...] = ()
        """Matching one is several times faster than the rules, whose cache a backend's many topics overflow."""
        self._judged = 0

    def may_receive(self, own_topic: str) -> bool:
        """Whether the client may have a message, whose topic is as it would see that."""
        for filter in self._allowed_filters:
            if matches(filter, own_topic):
                return not is_about_clients(own_topic) or self._permissions.may_receive(own_topic)
        if self._permissions.may_receive(own_topic):
            self._judged += 1
            if not self._judged % _SEARCH_EVERY:
                self._find_allowed_filter(own_topic)
            return True
        # A wide subscription does not bring presence and client events; only a rule that names them does.
        return not is_about_clients(own_topic) and self._find_allowed_filter(own_topic)

    def _find_allowed_filter(self, own_topic: str) -> bool:
        """Remember a subscription that matches, and that the rules allow as a whole. False if there is none."""
        if self._permissions.withholds:  # which accepts any filter
            return False
        mount = self._connection.mount
        for held in self._connection.filters:
            own_filter = held if mount is None else mount.own_filter(held)
            if own_filter is None:
                continue
            filter = plain_filter(own_filter)
            if matches(filter, own_topic) and self._permissions.accepts(own_filter):
                self._allowed_filters = (filter, *self._allowed_filters)[:_REMEMBERED]
                return True
        return False
