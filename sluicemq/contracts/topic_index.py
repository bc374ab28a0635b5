"""An inverted index of topic names, for matching a filter without a scan.

Each topic has a number. There is a compressed bitmap of topics per (depth, level name) and per level count; a filter's
matches are the intersection of its bitmaps, which takes tens of microseconds per million topics.
"""

from collections.abc import Iterator

from pyroaring import BitMap

from sluicemq.formats.topics import matches

_DEPTH = 32
"""Indexed levels. Deeper topics are also compared one by one."""
_STEPS = 500
"""Matches between two pauses: a fraction of a millisecond."""
_DEEP_STEPS = 8
"""The same where each may be a comparison of thousands of levels."""


class TopicIndex[T]:
    """Topic → value, and values by filter."""

    def __init__(self) -> None:
        self._numbers: dict[str, int] = {}
        self._topics: list[str | None] = []
        self._values: list[T | None] = []
        self._free: list[int] = []
        """Numbers of removed topics, reused to keep the bitmaps dense."""
        self._names: list[dict[str, int | BitMap]] = [{} for _ in range(_DEPTH)]
        """Depth → level name → topics. Most names have one topic, stored without a bitmap."""
        self._counts = [BitMap() for _ in range(_DEPTH + 2)]
        """Level count → topics; the last has all that are deeper than `_DEPTH`."""
        self._dollar = BitMap()
        """The topics that begin with $."""
        self._removals = 0

    def __len__(self) -> int:
        return len(self._numbers)

    def __iter__(self) -> Iterator[T]:
        return (value for value in self._values if value is not None)

    def get(self, topic: str) -> T | None:
        """The value of a topic."""
        number = self._numbers.get(topic)
        return None if number is None else self._values[number]

    def put(self, topic: str, value: T) -> None:
        """Add or replace a topic's value."""
        number = self._numbers.get(topic)
        if number is None:
            number = self._add(topic)
        self._values[number] = value

    def _add(self, topic: str) -> int:
        if self._free:
            number = self._free.pop()
            self._topics[number] = topic
        else:
            number = len(self._topics)
            self._topics.append(topic)
            self._values.append(None)
        self._numbers[topic] = number
        levels = _levels(topic)
        for named, level in zip(self._names, levels, strict=False):
            members = named.get(level)
            if members is None:
                named[level] = number
            elif isinstance(members, int):
                named[level] = BitMap((members, number))
            else:
                members.add(number)
        self._counts[len(levels)].add(number)
        if topic.startswith("$"):
            self._dollar.add(number)
        return number

    def remove(self, topic: str) -> T | None:
        """Remove a topic; returns what its value was."""
        number = self._numbers.pop(topic, None)
        if number is None:
            return None
        levels = _levels(topic)
        for named, level in zip(self._names, levels, strict=False):
            members = named[level]
            if isinstance(members, int):
                del named[level]
                continue
            members.remove(number)
            if len(members) == 1:
                named[level] = members.min()
        self._counts[len(levels)].remove(number)
        self._dollar.discard(number)
        value = self._values[number]
        self._values[number] = None
        self._topics[number] = None
        self._free.append(number)
        self._removals += 1
        return value

    def find(self, filter: str) -> Iterator[T | None]:
        """The values of the topics that match a filter (without share prefix), in no particular order.

        Yields None now and then, so that the caller can pause. Topics removed meanwhile are skipped; added ones may be.
        """
        if "+" not in filter and "#" not in filter:
            if (value := self.get(filter)) is not None:
                yield value
            return
        wanted = filter.split("/", _DEPTH + 1)
        is_deep = len(wanted) > _DEPTH and wanted[_DEPTH] != "#"
        removals = self._removals
        steps = _DEEP_STEPS if is_deep else _STEPS
        for count, number in enumerate(self._matching(wanted), 1):
            if count % steps == 0:
                yield None
            topic = self._topics[number]
            value = self._values[number]
            if topic is None or value is None:
                continue
            # After a removal, the number may have been reused for another topic.
            if (is_deep or self._removals != removals) and not matches(filter, topic):
                continue
            yield value

    def may_match(self, filter: str) -> bool:
        """False if `find` would yield nothing."""
        if "+" not in filter and "#" not in filter:
            return filter in self._numbers
        return bool(self._matching(filter.split("/", _DEPTH + 1)))

    def _matching(self, wanted: list[str]) -> BitMap:
        """The topics whose indexed levels match those of a wildcard filter."""
        sets = []
        for named, level in zip(self._names, wanted, strict=False):
            if level not in ("+", "#"):
                members = named.get(level)
                if members is None:
                    return BitMap()
                sets.append(BitMap((members,)) if isinstance(members, int) else members)
        if wanted[-1] != "#":
            sets.append(self._counts[min(len(wanted), _DEPTH + 1)])
        elif (
            wanted[-2:-1] in ([], ["+"]) or len(wanted) > _DEPTH + 1
        ):  # otherwise the literal level before # already implies the depth
            sets.append(BitMap.union(*self._counts[len(wanted) - 1 :]))  # "a/#" matches "a" as well
        sets.sort(key=len)
        found = sets[0].copy()
        for each in sets[1:]:
            if not found:
                break
            found &= each
        if wanted[0] in ("+", "#"):  # a leading wildcard never matches a $ topic [MQTT-4.7.2-1]
            found -= self._dollar
        return found


def _levels(topic: str) -> list[str]:
    """A topic's indexed levels, and the rest as one more."""
    return topic.split("/", _DEPTH)
