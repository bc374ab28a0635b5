"""Keeps a retained copy in a persistent session's log from following a newer value of its topic (I9).

A coordinator appends copies to the session's log and the router appends live messages, so a copy can be overtaken.

For example, `valve` has the retained value "open" when a client subscribes, and a device publishes "closed" with RETAIN
at that moment. The router's "closed" reaches the session's log first, and the coordinator's copy of "open" second.
Delivering both in that order would leave the client believing "open" for good. Each carries the offset at which it was
published, so the connection notices that the copy is older than what it has sent, and leaves it out.

It knows neither what an earlier connection has sent, nor more than its latest topics. In such a case it asks its
coordinator, and leaves the copy out if the topic has another value by now.
"""

import sys
from collections.abc import Callable, Sequence
from functools import partial
from itertools import islice

from sluicemq.contracts.link.port import Link
from sluicemq.contracts.link.retained import MAX_CHECKED, CheckCopies, ReplacedCopies
from sluicemq.contracts.persisted_record import Message
from sluicemq.contracts.retained_record import COPIES, is_copy_for

_REMEMBERED = 1_000  # topics; the copy of a forgotten one costs a query
_QUERY_CHARACTERS = 64 << 10  # of topics, so that a query fits into an edge's request


class CopyChecks:
    """For one connection."""

    __slots__ = (
        "_checked_end",
        "_connection_id",
        "_has_forgotten",
        "_is_asking",
        "_link",
        "_replaced",
        "_sent",
    )

    def __init__(self, link: Link, connection_id: str) -> None:
        self._link = link
        self._connection_id = connection_id
        self._sent: dict[str, tuple[int, int]] = {}
        """By topic, the position of the latest live message with RETAIN. The least recent comes first."""
        self._has_forgotten = False
        self._replaced: frozenset[int] = frozenset()
        """The offsets of the copies whose values were replaced, as of the latest answer."""
        self._checked_end = 0
        self._is_asking = False

    def sent_value(self, message: Message) -> None:
        """Note a live message that was published with RETAIN."""
        self._sent.pop(message.topic, None)
        # All subscribers share a long topic.
        self._sent[sys.intern(message.topic)] = message.source_partition, message.source_offset
        if len(self._sent) > _REMEMBERED:
            del self._sent[next(iter(self._sent))]
            self._has_forgotten = True

    def is_overtaken(self, copy: Message) -> bool:
        """Whether a copy that `is_decided` must be left out."""
        if not self._knows_topic(copy):
            return copy.offset in self._replaced
        return copy.topic in self._sent and self._sent[copy.topic][1] > copy.source_offset

    def is_decided(self, unsent: Sequence[Message], pump: Callable[[], None]) -> bool:
        """Whether the copy with which these messages begin may go on. If not, `pump` is called when it may.

        One answer holds for all of them, because whatever precedes them in the log was published before the query.
        """
        if unsent[0].offset < self._checked_end or self._knows_topic(unsent[0]):
            return True
        if not self._is_asking:
            self._is_asking = True
            self._ask(unsent, pump)
        return False

    def _knows_topic(self, copy: Message) -> bool:
        """Whether `_sent` shows if anything has overtaken a copy."""
        if not is_copy_for(copy.headers, self._connection_id):
            return False
        if (sent := self._sent.get(copy.topic)) is None:
            return not self._has_forgotten
        return sent[0] == copy.source_partition - COPIES  # adding partitions can move a topic

    def _ask(self, unsent: Sequence[Message], pump: Callable[[], None]) -> None:
        copies = []
        offsets = []
        room = _QUERY_CHARACTERS
        for message in islice(unsent, MAX_CHECKED):
            if message.is_copy and room > 0:
                room -= len(message.topic)
                copies.append((message.topic, message.source_partition - COPIES, message.source_offset))
                offsets.append(message.offset)
        self._link.ask(CheckCopies(tuple(copies)), partial(self._answered, offsets, pump))

    def _answered(self, offsets: list[int], pump: Callable[[], None], answer: ReplacedCopies) -> None:
        self._is_asking = False
        self._checked_end = offsets[-1] + 1
        self._replaced = frozenset(offsets[index] for index in answer.indexes)
        pump()
