"""The names of the `$SYS` topics, which follow EMQX."""

SYSTEM_PREFIX = "$SYS/"
"""Reserved for the broker's own messages."""
BROKERS = "$SYS/brokers"
"""Lists the running nodes. A node's own topics are under `$SYS/brokers/<node>/`."""
