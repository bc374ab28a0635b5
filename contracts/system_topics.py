"""The names of the `$SYS` topics, which follow EMQX."""

SYSTEM_PREFIX = "$SYS/"
"""Reserved for the broker's own messages."""
BROKERS = "$SYS/brokers"
"""Lists the running nodes. A node's own topics are under `$SYS/brokers/<node>/`."""


def is_bridge_state(topic: str, client_id: str) -> bool:
    """Whether a Mosquitto bridge with this client id reports its state here: the one writable `$SYS` topic."""
    return topic == f"{SYSTEM_PREFIX}broker/connection/{client_id}/state"
