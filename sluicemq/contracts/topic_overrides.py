"""An operator's changes to the settings of Kafka topics, for clusters that restrict them."""

import re
from collections.abc import Iterable
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase

from sluicemq.contracts.kafka_topics import (
    MARKER_RETENTION_MS,
    MARKER_TOPICS,
    RETAINED_COMPACTION_LAG_MS,
    TOMBSTONE_RETENTION_MS,
    KafkaTopic,
)
from sluicemq.contracts.syncing import FLUSH, UNSYNCED, VOLATILE, VOLATILE_TOPICS
from sluicemq.formats.errors import ContractError
from sluicemq.formats.times import duration_seconds

OVERRIDES_VARIABLE = "SLUICEMQ_TOPIC_CONFIG"
RETENTION_VARIABLE = "SLUICEMQ_RETENTION"
RETENTION, SEGMENT_AGE = "retention.ms", "segment.ms"

_MESSAGE_TOPICS = ("msg.all", "msg.inbox", "msg.persisted", "msg.shared", "msg.app.*", "msg.uplink.*")
_QUEUES = "msg.persisted"
_DEFAULT_TTL_MS = 7 * 86_400_000
_SHORTEST_RETENTION = 600  # seconds; a restarted router or sink must still find its position
_SHORTEST_SEGMENT_MS = 10_000

_RULE = re.compile(r"(?:([A-Za-z0-9._*-]+):)?([a-z][a-z0-9.]*)\s*=\s*([^\s=]*)")
_MARKER_TOPIC = re.compile(rf"([\w-]+\.)?({'|'.join(map(re.escape, MARKER_TOPICS))})")
_FIXED = {
    "cleanup.policy": "state must be compacted and messages must not be",
    "max.message.bytes": "every accepted message must fit each topic that it is routed to (see --max-packet-size)",
}
_MINIMUM = {
    "delete.retention.ms": TOMBSTONE_RETENTION_MS,
    "min.compaction.lag.ms": RETAINED_COMPACTION_LAG_MS,
    "min.insync.replicas": 1,
}


@dataclass(frozen=True)
class TopicOverrides:
    """Rules of the form `[TOPIC:]NAME=VALUE`; the last one that matches wins.

    TOPIC is a topic's name without the prefix and may contain `*`. An empty VALUE leaves the setting to the cluster.
    """

    rules: tuple[tuple[str, str, str], ...] = ()
    """Topic pattern, setting and value."""

    @classmethod
    def parse(cls, text: str) -> TopicOverrides:
        """Parse rules separated by `;`.

        Raises:
            ContractError: A rule is malformed, or would break a delivery guarantee.
        """
        rules = []
        for rule in filter(None, map(str.strip, text.split(";"))):
            found = _RULE.fullmatch(rule)
            if found is None:
                raise ContractError(
                    f"Invalid topic setting {rule!r}: write [TOPIC:]NAME=VALUE, or NAME= to leave a setting out,"
                    " and separate several with ;"
                )
            pattern, name, value = found.groups("*")
            _require_safe(pattern, name, value)
            rules.append((pattern, name, value))
        return cls(tuple(rules))

    @classmethod
    def keeping(cls, retention: str | None) -> TopicOverrides:
        """The rules that keep messages for a duration such as `12h`; none for None.

        Raises:
            ContractError: It is malformed or too short.
        """
        if retention is None:
            return cls()
        seconds = duration_seconds(retention)
        if seconds is None or seconds < _SHORTEST_RETENTION:
            raise ContractError(
                f"Invalid retention {retention!r}: give a duration of at least 10m, such as 12h or 30d"
            )
        return cls(tuple((pattern, RETENTION, str(1_000 * seconds)) for pattern in _MESSAGE_TOPICS))

    @classmethod
    def unsynced(cls) -> TopicOverrides:
        """The rule of `SLUICEMQ_FSYNC=false`."""
        return cls((("*", FLUSH, UNSYNCED),))

    @classmethod
    def beside_broker(cls, nodes: Iterable[str]) -> TopicOverrides:
        """The rules for nodes that run on the only broker's machine."""
        patterns = (pattern.format(node=node) for node in nodes for pattern in VOLATILE_TOPICS)
        return cls(tuple((pattern, FLUSH, VOLATILE) for pattern in patterns))

    def outlasting(self, ttl_seconds: int) -> TopicOverrides:
        """These rules, with the persisted log kept for a raised time to live. It has the rest of each long queue."""
        kept_ms = int(self.of(_QUEUES).get(RETENTION, 0))
        if 1_000 * ttl_seconds <= max(kept_ms, _DEFAULT_TTL_MS):
            return self
        return self + TopicOverrides(((_QUEUES, RETENTION, str(1_000 * ttl_seconds)),))

    def __add__(self, later: TopicOverrides) -> TopicOverrides:
        return TopicOverrides(self.rules + later.rules)

    def __str__(self) -> str:
        """The rules as `parse` reads them."""
        return ";".join(f"{pattern}:{name}={value}" for pattern, name, value in self.rules)

    def of(self, topic: str) -> dict[str, str]:
        """The overridden settings of a topic, by its full name; an empty value means left out."""
        names = (topic.partition(".")[2], topic)  # A pattern that includes the prefix is unambiguous too.
        return {
            setting: value
            for pattern, setting, value in self.rules
            if any(fnmatchcase(name, pattern) for name in names)
        }

    def apply(self, topic: KafkaTopic) -> KafkaTopic:
        """The topic with its settings overridden, and segments that suit its retention."""
        overridden = self.of(topic.name)
        config = topic.config | overridden
        # A provider that restricts the size of segments also restricts their age.
        if config.get(RETENTION, "").isdecimal() and "segment.bytes" not in overridden:
            config.setdefault(SEGMENT_AGE, str(_segment_ms(topic.name, int(config[RETENTION]))))
        return replace(topic, config={name: value for name, value in config.items() if value})


def holds_messages(topic: str) -> bool:
    """Whether `SLUICEMQ_RETENTION` applies to a topic."""
    return any(fnmatchcase(topic.partition(".")[2], pattern) for pattern in _MESSAGE_TOPICS)


def _segment_ms(topic: str, retention_ms: int) -> int:
    """Kafka deletes only whole segments. Each keeps files open, and there can be thousands of APPLICATION topics."""
    segments = 2 if topic.partition(".")[2].startswith("msg.app.") else 4
    return max(retention_ms // segments, _SHORTEST_SEGMENT_MS)


def _require_safe(pattern: str, name: str, value: str) -> None:
    if name in _FIXED:
        raise ContractError(f"The topic setting {name} is fixed, because {_FIXED[name]}: remove the override")
    if not value:
        return
    if name == "unclean.leader.election.enable" and value != "false":
        raise ContractError(f"{name}={value} can lose acknowledged messages: remove the override")
    minimum = _MINIMUM.get(name)
    if name == "delete.retention.ms" and _MARKER_TOPIC.fullmatch(pattern):
        minimum = MARKER_RETENTION_MS
    if minimum is not None and not (value.isdecimal() and int(value) >= minimum):
        raise ContractError(f"{name}={value} is not allowed: use a number of at least {minimum}")
