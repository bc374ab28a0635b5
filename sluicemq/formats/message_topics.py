"""The Kafka topics that the Spark library reads and writes, and the size limits of their records."""

from __future__ import annotations

import re
from dataclasses import dataclass

from sluicemq.formats.errors import ContractError

DEFAULT_PREFIX = "tbmq"
MAX_PACKET_BYTES = 1 << 20
"""The default packet limit. The sizes below suit it; sluicemq.contracts.record_sizes raises them for a higher one."""
MAX_PUBLISH_RECORD_BYTES = 2 << 20
"""`max.message.bytes` of `tbmq.msg.all`: a packet, its headers, and the in-band routes."""
MAX_ROUTED_RECORD_BYTES = 3 << 20
"""The same for routed records, which add a filter (up to 64 KiB) and an id. It is larger, so that every accepted
record fits the topics that it is routed to (I11).
"""
LARGEST_PACKET_BYTES = 16 << 20
"""The highest packet limit that can be configured."""
LARGEST_RECORD_BYTES = MAX_ROUTED_RECORD_BYTES + LARGEST_PACKET_BYTES - MAX_PACKET_BYTES
"""The limit of routed records at that packet limit."""

# Kafka allows 249 characters: a prefix of up to 100, the names below of up to 31, and a node id of up to 100.
NODE_ID_PATTERN = r"[A-Za-z0-9][A-Za-z0-9_-]{0,99}"
"""Matches a whole node id. Also used as a Java regular expression."""
USER_TOPIC_PATTERN = r"(?!__|\.\.?\Z)[A-Za-z0-9._-]{1,249}"
"""Matches the whole name of any Kafka topic but Kafka's own."""


@dataclass(frozen=True)
class MessageTopics:
    """Their names under one prefix."""

    prefix: str = DEFAULT_PREFIX

    def __post_init__(self) -> None:
        if not re.fullmatch(NODE_ID_PATTERN, self.prefix):
            raise ContractError(f"Kafka topic prefix {self.prefix!r}: use letters, digits, _ and - only")

    @property
    def publishes(self) -> str:
        """All published messages: the router's input."""
        return f"{self.prefix}.msg.all"

    @property
    def inbox(self) -> str:
        """Messages from any Kafka producer, which a coordinator publishes like a client's."""
        return f"{self.prefix}.msg.inbox"

    @property
    def retained(self) -> str:
        """The last retained message of each topic: compacted, read whole by every coordinator."""
        return f"{self.prefix}.msg.retained"

    @property
    def sessions(self) -> str:
        """The state of all sessions: compacted, each partition written by its owner only."""
        return f"{self.prefix}.client.session"
