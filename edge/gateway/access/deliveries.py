"""Checks each message against its receiver's subscribe rules (I30).

Authorizing the SUBSCRIBE is not enough: a message may have been queued, or sent once, under other rules or for the
session's earlier login.
"""

from edge.gateway.connections.connection import Connection
from sluicemq.formats.system_topics import is_about_clients
from sluicemq.formats.topics import matches
from sluicemq.identity.rules import Permissions, plain_filter


def may_receive(connection: Connection, permissions: Permissions, own_topic: str) -> bool:
    r"""Whether the rules allow a topic, or a subscription of this client that matches it.

    The two differ for patterns: `a/.*` allows `a/#`, which also receives `a`, and `a/\+/b` allows only `a/+/b`.
    """
    if permissions.may_receive(own_topic):
        return True
    if permissions.withholds or is_about_clients(own_topic):
        return False  # an accepted filter says nothing about these
    mount = connection.mount
    for filter in connection.filters:
        own_filter = filter if mount is None else mount.own_filter(filter)
        if own_filter is None or not matches(plain_filter(own_filter), own_topic):
            continue
        if permissions.accepts(own_filter):
            return True
    return False
