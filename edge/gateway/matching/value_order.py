"""Keeps a persistent client's values in order across its two paths. No I/O.

A *value* is a message that was published with RETAIN. At QoS 1 and 2 it comes by the session's log, and at QoS 0 by the
downlink, so either can overtake the other. A watcher that gets a device's `online` at QoS 0, and then its earlier will
`offline` at QoS 1, would show it as dead for good.

So the router writes every value to the downlink too, which therefore has their order. A value at QoS 0 waits until the
log has sent those before it. If the log is ahead instead, and has sent a newer value of its topic, it is left out.
"""

_MOST_AHEAD = 256  # topics; a downlink that is further behind the log drops its values as too slow


class ValueOrder:
    """For one connection. Positions are those in `tbmq.msg.all`."""

    __slots__ = ("_ahead", "_floors", "_left", "_sent", "copies_end", "is_checking")

    def __init__(self) -> None:
        self._left: dict[int, int] = {}
        """By partition, the latest value that the downlink has left to the log."""
        self._sent: dict[int, int] = {}
        """By partition, the latest value that the log has sent."""
        self._ahead: dict[int, tuple[int, int]] = {}
        """By the hash of its topic, the position of each value that may have overtaken one at QoS 0."""
        self._floors: dict[int, int] = {}
        """By partition, the latest value that did not fit into `_ahead`."""
        self.copies_end = 0
        """The log has the retained messages of the client's SUBSCRIBEs before this offset."""
        self.is_checking = False
        """Whether the node is finding out if the log will bring the values that were left to it."""

    def leave(self, partition: int, offset: int) -> None:
        """The downlink has passed a value that the log delivers."""
        self._left[partition] = offset

    def left(self) -> dict[int, int]:
        """By partition, the latest offset given to `leave`."""
        return dict(self._left)

    def awaited(self, partition: int) -> int:
        """The offset that the log must send before the downlink's next value."""
        return self._left.get(partition, -1)

    def has_sent(self, partition: int, offset: int) -> bool:
        """Whether the log has come as far as this position."""
        return self._sent.get(partition, -1) >= offset

    def passed(self, partition: int, offset: int) -> None:
        """The log will send no value up to this position."""
        self._sent[partition] = max(offset, self._sent.get(partition, -1))

    def sent(self, topic: str, partition: int, offset: int, *, is_downlink_held: bool) -> None:
        """The log has sent a value."""
        self.passed(partition, offset)
        if self.awaited(partition) >= offset and not is_downlink_held:
            return  # the usual case: the downlink has delivered all that precedes it
        self._ahead.pop(hash(topic), None)
        self._ahead[hash(topic)] = partition, offset
        if len(self._ahead) > _MOST_AHEAD:
            oldest_partition, oldest_offset = self._ahead.pop(next(iter(self._ahead)))
            self._floors[oldest_partition] = oldest_offset

    def is_replaced(self, topic: str, partition: int, offset: int) -> bool:
        """Whether the log has sent a newer value of the topic than this one."""
        newest = self._ahead.get(hash(topic))
        return newest is not None and newest[0] == partition and newest[1] > offset

    def is_too_late(self, partition: int, offset: int) -> bool:
        """Whether the log is so far ahead of this value that `is_replaced` cannot tell."""
        return offset < self._floors.get(partition, -1)
