"""The topics under one filter, with their last value and their rate; pure."""

from collections.abc import Collection, Iterable
from dataclasses import dataclass
from itertools import accumulate, takewhile
from typing import NamedTuple

from admin.clients.previews import PREVIEW_BYTES, preview
from sluicemq.formats.topics import matches

MAX_TOPICS = 100_000
MAX_BYTES = 48 << 20
_ENTRY_BYTES = 300 + PREVIEW_BYTES


class Latest(NamedTuple):
    """What is known of one topic."""

    at_ms: int
    size: int
    beginning: bytes | None = None
    """Of the payload; None if only its retained message is known."""
    messages: int = 0
    """Since the tree began."""


@dataclass(slots=True)
class Branch:
    """A row of the tree: a topic, the topics below it, or both."""

    path: str
    depth: int
    topics: int = 0
    """This one and those below it."""
    messages: int = 0
    last_at_ms: int = 0
    """Both are of all those topics."""
    has_children: bool = False
    is_open: bool = False
    size: int | None = None
    """Bytes of its own last message; null if it is no topic itself."""
    value: str | None = None
    """The beginning of that message's payload."""


class TopicTree:
    """Not thread-safe. A message costs one entry, whatever its depth: branches are summed only when they are shown."""

    def __init__(self, filter: str, began_at_ms: int) -> None:
        self.filter = filter
        self.began_at_ms = began_at_ms
        self.topics: dict[str, Latest] = {}
        self.is_full = False
        """Whether a topic has been left out."""
        self._bytes = 0

    def add_retained(self, topic: str, at_ms: int, size: int) -> None:
        """Add a topic that has had no message yet."""
        if topic not in self.topics and self._make_room(topic):
            self.topics[topic] = Latest(at_ms, size)

    def add_message(self, topic: str, at_ms: int, payload: bytes) -> None:
        """Count a message if the filter matches it."""
        before = self.topics.get(topic)
        if before is not None or (matches(self.filter, topic) and self._make_room(topic)):
            messages = before.messages + 1 if before else 1
            self.topics[topic] = Latest(at_ms, len(payload), payload[:PREVIEW_BYTES], messages)

    def _make_room(self, topic: str) -> bool:
        size = _ENTRY_BYTES + len(topic.encode())
        if len(self.topics) >= MAX_TOPICS or self._bytes + size > MAX_BYTES:
            self.is_full = True
            return False
        self._bytes += size
        return True


def fixed_branches(filter: str) -> set[str]:
    """The branches that all matching topics share. They are always open."""
    levels = takewhile(lambda level: level not in ("+", "#"), filter.split("/"))
    return set(accumulate(levels, lambda path, level: f"{path}/{level}"))


def visible_branches(topics: Iterable[tuple[str, Latest]], opened: Collection[str]) -> list[Branch]:
    """The top level and the children of open branches, each before its own children. They have no `value` yet."""
    branches: dict[str, Branch] = {}
    for topic, latest in topics:
        end = -1
        depth = 0
        while True:
            end = topic.find("/", end + 1)
            path = topic if end < 0 else topic[:end]
            if (branch := branches.get(path)) is None:
                branch = branches[path] = Branch(path, depth, is_open=path in opened)
            branch.topics += 1
            branch.messages += latest.messages
            branch.last_at_ms = max(branch.last_at_ms, latest.at_ms)
            if end < 0:
                branch.size = latest.size
                break
            branch.has_children = True
            if not branch.is_open:
                break
            depth += 1
    # U+0000 is in no topic and sorts first, so `a/b` comes between `a` and `a-b`.
    return sorted(branches.values(), key=lambda branch: branch.path.replace("/", "\0"))


def value_of(latest: Latest | None) -> str | None:
    """The preview of a message that the tree has seen."""
    return None if latest is None or latest.beginning is None else preview(latest.beginning, latest.size)
