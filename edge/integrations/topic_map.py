"""Which topics cross a bridge in one direction, and their names on the other side. No I/O."""

from collections.abc import Callable, Iterable
from functools import lru_cache
from typing import Literal, NamedTuple

from edge.integrations.errors import RejectedError
from sluicemq.configuration.integrations.bridge import BridgedTopics
from sluicemq.formats.errors import TopicError
from sluicemq.formats.topics import covers, matches, parse_exclusive, parse_share, validate_topic

_CACHED_TOPICS, _LONGEST_CACHED = 4_096, 128  # topics and their characters: a few MB at most


def cached_by_topic[Result](look_up: Callable[[str], Result]) -> Callable[[str], Result]:
    """Remember the results for recent topics, because matching filters one by one is slow."""
    cached = lru_cache(_CACHED_TOPICS)(look_up)
    return lambda topic: (cached if len(topic) <= _LONGEST_CACHED else look_up)(topic)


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
        for mapping in topics:
            if mapping.direction in (direction, "both"):
                tree = _tree(mapping, is_outbound=direction == "out")
                filter = tree.filter
                self._trees.append(tree)
                if (delivered := delivered_filter(filter)) != filter:
                    removed = len(filter) - len(delivered)
                    self._trees.append(
                        tree._replace(filter=delivered, source_prefix=tree.source_prefix[removed:])
                    )
                wanted[filter] = max(mapping.qos, wanted.get(filter, 0))
        self.filters = {
            filter: qos
            for filter, qos in wanted.items()
            if not any(
                covers(wide, filter) and not covers(filter, wide) and wanted[wide] >= qos for wide in wanted
            )
        }
        """With their QoS. None is redundant, because some brokers send a copy for each filter."""
        self.translate = cached_by_topic(self._translate)
        """The topic on the other side; None if it does not cross. Raises `RejectedError` if it has no name there."""

    def qos(self, topic: str) -> int | None:
        """The highest QoS at which a topic is subscribed; None if it is not."""
        matching = (qos for filter, qos in self.filters.items() if matches(delivered_filter(filter), topic))
        return max(matching, default=None)

    def _translate(self, topic: str) -> str | None:
        for tree in self._trees:
            if matches(tree.filter, topic):
                return topic if tree.source_prefix == tree.target_prefix else _moved(topic, tree)
        return None


def delivered_filter(filter: str) -> str:
    """Messages arrive without the prefix of a shared or exclusive subscription."""
    share = parse_share(filter)
    return share.filter if share else parse_exclusive(filter) or filter


def _tree(entry: BridgedTopics, *, is_outbound: bool) -> _Tree:
    filter = entry.filter.filter
    if entry.remote_topic:  # the whole topic is the prefix
        local = (filter, f"{filter}/")
        remote = (entry.remote_topic, f"{entry.remote_topic}/")
    else:
        local = entry.local_prefix + filter, entry.local_prefix
        remote = entry.remote_prefix + filter, entry.remote_prefix
    (source_filter, source_prefix), (target_filter, target_prefix) = (
        (local, remote) if is_outbound else (remote, local)
    )
    return _Tree(source_filter, source_prefix, target_prefix, target_filter)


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
