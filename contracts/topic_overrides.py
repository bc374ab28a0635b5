"""An operator's changes to the settings of Kafka topics, for clusters that restrict them."""

from __future__ import annotations

import re
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase

from contracts.kafka_topics import (
    MARKER_RETENTION_MS,
    MARKER_TOPICS,
    RETAINED_COMPACTION_LAG_MS,
    TOMBSTONE_RETENTION_MS,
    KafkaTopic,
)
from sluicemq.formats.errors import ContractError

OVERRIDES_VARIABLE = "SLUICEMQ_TOPIC_CONFIG"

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
        """The topic with its settings overridden."""
        config = topic.config | self.of(topic.name)
        return replace(topic, config={name: value for name, value in config.items() if value})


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
