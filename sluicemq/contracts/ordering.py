"""Ordering keys: rules that put related MQTT topics into one Kafka partition, and so into one order (I3).

Stored offsets depend on the mapping from topic to partition, so it must never change for stored rules. It depends on
nothing but the topic: if it depended on which tenants exist, a new one would move topics under traffic. So a rule is
tried behind every prefix that could be a mount point, the shortest first, and that prefix begins the key.
"""

import json
import re
import uuid
import zlib
from collections.abc import Iterable
from dataclasses import dataclass

from sluicemq.contracts.partitioner import partition_of
from sluicemq.formats.errors import ContractError, RecordError, TopicError
from sluicemq.formats.mount_points import MAX_MOUNT_POINT_BYTES, TENANT_TOPIC_PREFIX
from sluicemq.formats.topics import DELAYED_PREFIX, EXCLUSIVE_PREFIX, parse_share, validate_filter

SPARKPLUG = "spBv1.0/{group}/+/{node}/#"
"""A Sparkplug B edge node numbers its own messages and those of its devices in one sequence."""
TENANT_SPARKPLUG = f"{{tenant}}/{SPARKPLUG}"
"""The same under a mount point of one level. It gives the keys that `SPARKPLUG` gives there."""
MAX_RULES = 32
"""Every publish is matched against the rules."""
MAX_RULE_LENGTH = 256
RULES_KEY_PREFIX = b"ordering/"
"""The key prefix of the records in `tbmq.sys.state` that hold rules."""
BY_RECORD_KEY = -1
"""As a partition: the producer hashes the record's key."""

_PRESETS = {"sparkplug": SPARKPLUG, "tenant-sparkplug": TENANT_SPARKPLUG}
_NONE = "none"
_KEY_LEVEL = re.compile(r"\{[\w-]+\}")
_MISTYPED_LEVEL = re.compile(r"[{}]|^<.*>$|^\*+$")
_MOUNT_LEVEL = "(?:[^/$][^/]*+/)"
_MOST_MOUNT_LEVELS = (MAX_MOUNT_POINT_BYTES + 1) // 2
_MOUNT_ROOT = (
    rf"{_MOUNT_LEVEL}{{0,{_MOST_MOUNT_LEVELS}}}?(?:^|(?!\$))"
    rf"|{re.escape(TENANT_TOPIC_PREFIX)}{_MOUNT_LEVEL}{{1,{_MOST_MOUNT_LEVELS}}}+(?=\$)"
)
"""Matches nothing, or what `MountPoint.topic` can put before a client's own topic."""


@dataclass(frozen=True)
class OrderingRules:
    """Topic filters in which `{name}` matches one level and makes it part of the key. The first match applies.

    Construction raises `ContractError` if a rule is invalid.
    """

    patterns: tuple[str, ...] = ()
    below_mount_points: bool = True
    """Whether they also match tenants' own topics. Like the patterns, it can change only during a pause."""

    def __post_init__(self) -> None:
        if len(self.patterns) > MAX_RULES:
            raise ContractError(f"{len(self.patterns)} ordering rules are too many: give at most {MAX_RULES}")
        for pattern in self.patterns:
            _validate(pattern)

    @classmethod
    def parse(cls, rules: Iterable[str]) -> OrderingRules:
        """Parse a user's rules: patterns, names of presets, or `none` alone."""
        patterns = tuple(dict.fromkeys(_PRESETS.get(rule.lower(), rule) for rule in map(str.strip, rules)))
        if _NONE not in map(str.lower, patterns):
            return cls(patterns)
        if len(patterns) > 1:
            raise ContractError(
                f"The ordering rule '{_NONE}' contradicts the others: give it alone or omit it"
            )
        return cls()

    def __str__(self) -> str:
        return ", ".join(self.patterns) or _NONE

    def encode(self) -> tuple[bytes, bytes]:
        """Key and value of a record. The key is unique, so compaction never replaces an earlier record."""
        value = json.dumps({"rules": self.patterns, "below_mount_points": self.below_mount_points})
        return RULES_KEY_PREFIX + uuid.uuid4().hex.encode(), value.encode()

    @classmethod
    def decode(cls, value: bytes) -> OrderingRules:
        """Read a record's value; raises `RecordError` if it is malformed."""
        try:
            match json.loads(value):
                case {"rules": list(patterns), **others} if all(
                    isinstance(pattern, str) for pattern in patterns
                ):
                    return cls(tuple(patterns), others.get("below_mount_points") is True)
        except (ValueError, ContractError) as error:
            raise RecordError(str(error)) from None
        raise RecordError('expected {"rules": ["PATTERN", ...]}')


class TopicPartitioner:
    """Maps MQTT topics (UTF-8) to the partitions of `tbmq.msg.all` or `tbmq.msg.delayed`."""

    def __init__(self, rules: OrderingRules, partitions: int) -> None:
        self.rules = rules
        self.partitions = partitions
        patterns = rules.patterns if partitions > 1 else ()
        # One expression with a group for each rule, so that a topic costs one match however many rules there are.
        alternatives = "|".join(f"({_expression(pattern)})" for pattern in patterns)
        expression = f"({_MOUNT_ROOT if rules.below_mount_points else ''})(?:{alternatives})"
        self._match = re.compile(expression.encode(), re.DOTALL).fullmatch if patterns else None
        # Most topics match no rule. A search for the rules' texts shows that faster than a match at each level.
        texts = {re.escape(max(re.split("[/+#]", _as_filter(pattern)), key=len)) for pattern in patterns}
        self._has_text = re.compile("|".join(sorted(texts)).encode()).search
        self._keys: dict[int | None, tuple[slice, tuple[bytes]]] = {}
        """By a rule's group: where its key levels are among all groups, and its key if it has no such level."""
        group = 2  # the first has the mount point
        for pattern in patterns:
            key_levels = len(_KEY_LEVEL.findall(pattern))
            self._keys[group] = slice(group, group + key_levels), (pattern.encode(),)
            group += 1 + key_levels

    def partition(self, topic: bytes) -> int:
        """The partition that holds a topic's messages."""
        partition = self.for_producer(topic)
        return partition_of(topic, self.partitions) if partition == BY_RECORD_KEY else partition

    def for_producer(self, topic: bytes) -> int:
        """As `partition`, but `BY_RECORD_KEY` without a matching rule: librdkafka's murmur2 is much faster."""
        found = self._match and self._has_text(topic) and self._match(topic)
        if not found:
            return BY_RECORD_KEY
        key_levels, own_key = self._keys[found.lastindex]
        groups = found.groups()
        return zlib.crc32(groups[0] + b"/".join(groups[key_levels] or own_key)) % self.partitions


def _as_filter(pattern: str) -> str:
    return "/".join("+" if _KEY_LEVEL.fullmatch(level) else level for level in pattern.split("/"))


def _validate(pattern: str) -> None:
    invalid = f"Invalid ordering rule {pattern[:80]!r}"
    if len(pattern) > MAX_RULE_LENGTH or not pattern.isprintable():
        raise ContractError(f"{invalid}: use at most {MAX_RULE_LENGTH} printable characters")
    filter = _as_filter(pattern)
    if any(map(_MISTYPED_LEVEL.search, filter.split("/"))):
        raise ContractError(f"{invalid}: write a key level as {{name}}, and wildcards as + or #")
    try:
        validate_filter(filter)
    except TopicError as error:
        raise ContractError(f"{invalid}: {error}") from None
    if parse_share(filter) or filter.startswith((DELAYED_PREFIX, EXCLUSIVE_PREFIX)):
        raise ContractError(f"{invalid}: rules match the topic that subscribers see, so omit the $ prefix")
    if "+" not in filter and "#" not in filter:
        raise ContractError(
            f"{invalid}: it matches only one topic; give a pattern such as 'devices/{{id}}/#', 'sparkplug' or 'none'"
        )


def _expression(pattern: str) -> str:
    def of_level(level: str) -> str:
        if _KEY_LEVEL.fullmatch(level):
            return "([^/]*+)"
        return {"+": "[^/]*+", "#": ".*"}.get(level) or re.escape(level)

    head = r"(?!\$)" if _as_filter(pattern)[0] in "+#" else ""  # [MQTT-4.7.2-1]
    levels = "/".join(map(of_level, pattern.removesuffix("/#").split("/")))
    tail = "(?:/.*)?" if pattern.endswith("/#") else ""  # `a/#` also matches `a`
    return head + levels + tail


DEFAULT_RULES = OrderingRules((SPARKPLUG, TENANT_SPARKPLUG))
"""The rules of a new cluster."""
