"""Lets a read wait for the values that are on their way through the transformations (I9).

Such a publish is acknowledged before its value is stored. A client that subscribed at once would get the previous one.
So the publish's transaction leaves a notice in the retained log, and the intake settles that once the message has
passed, whatever has become of it. Both are in the partition of the topic's values, so the result lies between them.
A read of that topic waits for the settlement, for as long as the router takes: it delivers nothing meanwhile either.
"""

import asyncio
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

from sluicemq.contracts.hooked_record import Notice
from sluicemq.contracts.retained_record import RetainedRecord
from sluicemq.contracts.retained_view import charged_bytes
from sluicemq.contracts.topic_index import TopicIndex


@dataclass(slots=True)
class _Reader:
    proceed: Callable[[], None]
    missing: int


@dataclass(slots=True, eq=False)
class _Awaited:
    """A topic's messages in one partition of `tbmq.msg.all`."""

    last: Notice
    readers: dict[int, list[_Reader]] = field(default_factory=dict)
    """By the offset that they wait for."""


class AwaitedValues:
    """Runs in the event loop."""

    def __init__(self) -> None:
        self._by_topic: TopicIndex[dict[int, _Awaited]] = TopicIndex()
        """By partition: a topic has two if `sluicemq topics grow` has just moved it."""
        self.charged_bytes = 0
        """Of the messages that it holds: each topic's last."""

    def __len__(self) -> int:
        return len(self._by_topic)

    def take(self, notice: Notice) -> None:
        """Apply a notice."""
        of_topic = self._by_topic.get(notice.topic) or {}
        if notice.is_settled:
            self._settle(notice, of_topic)
            return
        if (awaited := of_topic.get(notice.partition)) is None:
            of_topic[notice.partition] = _Awaited(notice)
            self.charged_bytes += _size_of(notice)
        elif notice.offset > awaited.last.offset:
            self.charged_bytes += _size_of(notice) - _size_of(awaited.last)
            awaited.last = notice
        self._by_topic.put(notice.topic, of_topic)

    def messages(self, topics: Iterable[str]) -> list[RetainedRecord]:
        """These topics' last awaited messages. Any thread may call it."""
        found = (awaited for topic in topics for awaited in dict(self._by_topic.get(topic) or {}).values())
        return [message for awaited in found if (message := awaited.last.message)]

    def after(self, filters: Iterable[str], proceed: Callable[[], None]) -> None:
        """Call back, perhaps at once, when the messages that match these filters by now have passed."""
        found = (of_topic for filter in filters for of_topic in self._by_topic.find(filter) if of_topic)
        matching = {awaited for of_topic in found for awaited in of_topic.values()} if self._by_topic else ()
        reader = _Reader(proceed, len(matching))
        for awaited in matching:
            awaited.readers.setdefault(awaited.last.offset, []).append(reader)
        if not matching:
            proceed()

    def _settle(self, notice: Notice, of_topic: dict[int, _Awaited]) -> None:
        if (awaited := of_topic.get(notice.partition)) is None:
            return
        for offset in [offset for offset in awaited.readers if offset <= notice.offset]:
            for reader in awaited.readers.pop(offset):
                reader.missing -= 1
                if not reader.missing:
                    # Later, because the log's position advances only after the batch that has the result.
                    asyncio.get_running_loop().call_soon(reader.proceed)
        if awaited.last.offset <= notice.offset:
            self.charged_bytes -= _size_of(awaited.last)
            del of_topic[notice.partition]
        if not of_topic:
            self._by_topic.remove(notice.topic)


def _size_of(notice: Notice) -> int:
    return charged_bytes(notice.message.record) if notice.message else 0
