"""Which topics cross a bridge in one direction, and their names on the other side. No I/O."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Literal, NamedTuple

from configuration.integrations.bridge import BridgedTopics
from edge.integrations.errors import RejectedError
from sluicemq.formats.errors import TopicError
from sluicemq.formats.topics import covers, matches, validate_topic


class _Tree(NamedTuple):
    filter: str
    """On the source's side."""
    source_prefix: str
    target_prefix: str
    target_filter: str


class TopicMap:
    """The first entry that matches a topic decides its name."""

    def __init__(self, topics: Iterable[BridgedTopics], direction: Literal["out", "in"]) -> None:
        self._trees: list[_Tree] = []
        wanted: dict[str, int] = {}
        for one in topics:
            if one.direction in (direction, "both"):
                prefixes = one.local_prefix, one.remote_prefix
                source, target = prefixes if direction == "out" else reversed(prefixes)
                filter = source + one.filter.filter
                self._trees.append(_Tree(filter, source, target, target + one.filter.filter))
                wanted[filter] = max(one.qos, wanted.get(filter, 0))
        self.filters = {
            filter: qos
            for filter, qos in wanted.items()
            if not any(
                covers(wide, filter) and not covers(filter, wide) and wanted[wide] >= qos for wide in wanted
            )
        }
        """With their QoS. None is redundant, because some brokers send a copy for each filter."""

    def qos(self, topic: str) -> int | None:
        """The highest QoS at which a topic is subscribed; None if it is not."""
        return max((qos for filter, qos in self.filters.items() if matches(filter, topic)), default=None)

    def translate(self, topic: str) -> str | None:
        """The topic on the other side; None if it does not cross. Raises `RejectedError` if it has no name there."""
        for tree in self._trees:
            if matches(tree.filter, topic):
                return topic if tree.source_prefix == tree.target_prefix else _moved(topic, tree)
        return None


def _moved(topic: str, tree: _Tree) -> str:
    # The extra slash serves the parent level, which `#` matches too.
    moved = (tree.target_prefix + f"{topic}/".removeprefix(tree.source_prefix))[:-1]
    try:
        validate_topic(moved)
    except TopicError as error:
        raise RejectedError(f"with the other prefix, {error}") from None
    if moved[0] == "$" and not matches(tree.target_filter, moved):
        raise RejectedError("without its prefix, the topic would begin with $")
    return moved
