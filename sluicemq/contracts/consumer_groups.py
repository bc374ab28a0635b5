"""The names of the coordinators' consumer groups. Each topic prefix has its own."""

from sluicemq.formats.message_topics import DEFAULT_PREFIX


def group_name(role: str, prefix: str) -> str:
    """The group of one role."""
    return f"sluicemq-{role}" if prefix == DEFAULT_PREFIX else f"sluicemq-{role}-{prefix}"


def sessions_group(prefix: str) -> str:
    """The session owners. Membership also shows that a coordinator is alive."""
    return group_name("sessions", prefix)


def shares_group(prefix: str) -> str:
    """The share dispatchers."""
    return group_name("shares", prefix)


def schedulers_group(prefix: str) -> str:
    """The schedulers of delayed messages."""
    return group_name("delayed", prefix)


def intake_group(prefix: str) -> str:
    """The readers of the inbox and of the edges' uplinks."""
    return group_name("intake", prefix)


def forwarders_group(prefix: str) -> str:
    """The forwarders of the persisted log."""
    return group_name("forwarders", prefix)
