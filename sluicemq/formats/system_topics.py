"""The names of the `$SYS` topics, which follow EMQX and Mosquitto."""

SYSTEM_PREFIX = "$SYS/"
"""Reserved for the broker's own messages."""
SYSTEM_TOPIC_PATTERN = r"^(\$tenant(/[^$/][^/]*)+/)?\$SYS(/|\z)"
"""For Spark's `rlike`: finds what `$SYS/#` matches, in the cluster or for a tenant."""
BROKER = "$SYS/broker"
"""The values of the whole cluster are under this, by Mosquitto's names."""
BROKERS = "$SYS/brokers"
"""Lists the running nodes. A node's own topics are under `$SYS/brokers/<node>/`."""
CLIENTS = "$SYS/clients/"
"""The only part in which a tenant's client may subscribe. It sees its tenant's clients there."""
PRESENCE = f"{CLIENTS}+/state"
"""Matches the presence messages of all clients."""


def is_bridge_state(topic: str, client_id: str) -> bool:
    """Whether a Mosquitto bridge with this client id reports its state here: the one writable `$SYS` topic."""
    return topic == f"{BROKER}/connection/{client_id}/state"
