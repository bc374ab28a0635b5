"""The names of the `$SYS` topics, which follow EMQX and Mosquitto."""

import re
from collections.abc import Iterator

from sluicemq.formats.mount_points import MAX_MOUNT_POINT_BYTES, TENANT_TOPIC_PREFIX
from sluicemq.formats.topics import overlaps

SYSTEM_PREFIX = "$SYS/"
"""Reserved for the broker's own messages."""
_OF_ANY_TENANT = r"(\$tenant(/[^$/][^/]*)+/)?"
SYSTEM_TOPIC_PATTERN = rf"^{_OF_ANY_TENANT}\$SYS(/|\z)"
"""For Spark's `rlike`: finds what `$SYS/#` matches, in the cluster or for a tenant."""
BROKER = "$SYS/broker"
"""The values of the whole cluster are under this, by Mosquitto's names."""
BROKERS = "$SYS/brokers"
"""Lists the running nodes. A node's own topics are under `$SYS/brokers/<node>/`."""
CLIENTS = "$SYS/clients/"
PRESENCE = f"{CLIENTS}+/state"
"""Matches the presence messages of all clients."""
CLIENT_EVENTS = f"{BROKERS}/+/clients/+/+"
"""Matches the nodes' reports of connects and disconnects."""
BRIDGES = f"{BROKER}/connection/#"
"""Matches the states of all bridges, whose client ids may have several levels."""

_SYSTEM_TOPIC = re.compile(rf"{_OF_ANY_TENANT}\$SYS/")
_ABOUT_CLIENTS = re.compile(rf"{_OF_ANY_TENANT}\$SYS/(brokers/[^/]*/)?clients/")
_MAX_MOUNT_LEVELS = MAX_MOUNT_POINT_BYTES // 2  # a character and a slash each


def is_system_topic(topic: str) -> bool:
    """Whether a topic is under the cluster's `$SYS/`, or under a tenant's."""
    return _SYSTEM_TOPIC.match(topic) is not None


def is_about_clients(name: str) -> bool:
    """Whether a topic, or every topic of a filter, is for presence or client events, which carry user names."""
    return _ABOUT_CLIENTS.match(name) is not None


def reaches_clients(name: str) -> bool:
    """Whether a topic, or some topic of a plain filter, is for presence or client events."""
    if name.startswith(SYSTEM_PREFIX):
        return is_about_clients(name) or overlaps(name, PRESENCE) or overlaps(name, CLIENT_EVENTS)
    return any(map(reaches_clients, tenants_system_names(name)))


def tenants_system_names(name: str) -> Iterator[str]:
    """What a topic or plain filter of the cluster covers of tenants' `$SYS/`, by the tenants' own names.

    `$tenant/acme/$SYS/x` gives `$SYS/x`, and `$tenant/#` gives `$SYS/#`. There can be several, because a `+` may
    stand for a level of the mount point or for `$SYS`.
    """
    if not name.startswith(TENANT_TOPIC_PREFIX):
        return
    rest = name.removeprefix(TENANT_TOPIC_PREFIX)
    for mount_levels in range(_MAX_MOUNT_LEVELS + 1):
        level, _, rest = rest.partition("/")
        if level == "#":
            yield f"{SYSTEM_PREFIX}#"
        elif mount_levels and rest and level in ("+", "$SYS"):
            yield SYSTEM_PREFIX + rest
        if not rest or level.startswith("$"):
            return


def is_bridge_state(topic: str, client_id: str) -> bool:
    """Whether a Mosquitto bridge with this client id reports its state here: the one writable `$SYS` topic."""
    return topic == f"{BROKER}/connection/{client_id}/state"
