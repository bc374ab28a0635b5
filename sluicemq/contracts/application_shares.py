"""Names, ids and state for the shared subscriptions of persistent APPLICATIONs (ADR 14).

Each filter has a *shared-subscription topic* ("entity" in identifiers): a partitioned Kafka topic that is created in
advance. Its name ends with the *target*, which encodes the filter. Each share group is a consumer group on that topic,
whose consumers are the coordinators that serve its members.
"""

import hashlib
import re
from dataclasses import dataclass, field

from sluicemq.contracts.routed_record import is_of_rule
from sluicemq.formats.errors import RecordError

TARGET_PATTERN = r"[A-Za-z0-9-]+(\.[A-Za-z0-9-]+)*"
"""Matches a whole target. Also used as a Java regular expression."""
MAX_TARGET = 100
"""The longest target. With a prefix of 100 characters, the topic name stays below Kafka's limit of 249."""
SOURCES = 1 << 56
"""Dispatchers of these topics use source partitions in [SOURCES, 2 * SOURCES)."""

# No `_`: the Kafka topic names `a.b` and `a_b` collide, so the filters a/b and a_b could not both have a topic.
_LEVEL = re.compile(r"[A-Za-z0-9-]+")
_TARGET = re.compile(TARGET_PATTERN)
_GROUP = re.compile(r"[A-Za-z0-9_-]{1,100}")
_HASHED = re.compile(r"id-[0-9a-f]{32}")
_WORDS = {"+": "slw", "#": "mlw"}  # TBMQ's, for single-level and multi-level wildcard
_WILDCARDS = {word: wildcard for wildcard, word in _WORDS.items()}


def share_target(filter: str) -> str:
    """Encode a filter (without share prefix) as a unique Kafka topic name suffix.

    Levels are joined by `.`, with `slw` for `+` and `mlw` for `#`. If the result would be invalid or ambiguous, it is
    `id-` and a hash of the filter instead.
    """
    levels = filter.split("/")
    target = ".".join(_WORDS.get(level, level) for level in levels)
    is_plain = all(
        level in _WORDS or (_LEVEL.fullmatch(level) and level not in _WILDCARDS) for level in levels
    )
    if is_plain and len(target) <= MAX_TARGET and not _HASHED.fullmatch(target):
        return target
    return f"id-{_hash(filter)[:32]}"


def filter_of(target: str) -> str | None:
    """The inverse of `share_target`; None for a hashed or invalid target."""
    if not _TARGET.fullmatch(target) or _HASHED.fullmatch(target):
        return None
    return "/".join(_WILDCARDS.get(level, level) for level in target.split("."))


def consumer_group(prefix: str, group: str, target: str) -> str:
    """The consumer group id of a share group.

    It is unique, because neither the prefix nor the encoded group contains a `.`.
    """
    safe = group if _GROUP.fullmatch(group) and not _HASHED.fullmatch(group) else f"id-{_hash(group)[:32]}"
    return f"{prefix}.share.{safe}.{target}"


def source_of(topic_id: str, group: str, partition: int) -> int:
    """The source partition of messages dispatched to a group; their source offset is that in the shared topic.

    A recreated topic restarts at offset 0. Including the topic id keeps its messages from being dropped as duplicates.
    """
    return SOURCES + int(_hash(f"{topic_id}/{partition}/{group}")[:14], 16)


def is_of_application_share(source_partition: int) -> bool:
    """Whether the dispatcher of a shared-subscription topic assigned this source partition."""
    return source_partition >= SOURCES and not is_of_rule(source_partition)


@dataclass
class GroupDeduplication:
    """A group's deduplication offsets for one partition of a shared-subscription topic.

    With a single filter, `contracts.persisted_log.Repeats` reduces to the highest offset per source partition. It is
    stored in the consumer group's offset metadata, whose 4,096 bytes hold about 200 source partitions.
    """

    highest: dict[int, int] = field(default_factory=dict)
    """Source partition → source offset."""

    def is_repeat(self, source_partition: int, source_offset: int) -> bool:
        """Record a message; returns whether it is a duplicate."""
        if source_offset <= self.highest.get(source_partition, -1):
            return True
        self.highest[source_partition] = source_offset
        return False

    def to_text(self) -> str:
        """`<source partition>:<offset>,…`, ascending."""
        return ",".join(f"{source}:{offset}" for source, offset in sorted(self.highest.items()))

    @classmethod
    def from_text(cls, text: str) -> GroupDeduplication:
        """Read what `to_text` wrote.

        Raises:
            RecordError: It is malformed.
        """
        try:
            pairs = [mark.split(":") for mark in text.split(",") if mark]
            return cls({int(source): int(offset) for source, offset in pairs})
        except ValueError:
            raise RecordError(
                f"invalid deduplication offsets {text[:80]!r}: expected <source partition>:<offset>,…"
            ) from None


def _hash(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()
