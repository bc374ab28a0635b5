"""One dispatched partition of `tbmq.msg.shared`, with its state from `tbmq.msg.shared.state`."""

import logging
import secrets
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from coordinator.shares.dispatch import Dispatch, Park, Write, is_repeatable
from coordinator.shares.parked import REMEMBERED_BYTES, ParkedQueue
from sluicemq.contracts import shared_record
from sluicemq.contracts.share_strategies import Strategies
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_io import Message
from sluicemq.kafka_io.batches import offset_of
from sluicemq.kafka_io.records import record_headers

log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Checkpoint:
    """A partition's state at one moment, which another thread may commit."""

    partition: DispatchedPartition
    next_offset: int
    reserved: int
    value: bytes

    def committed(self) -> None:
        """Tell the partition, in the dispatcher's thread."""
        self.partition.committed_offset = self.next_offset
        self.partition.reserved = self.reserved


class DispatchedPartition:
    """A partition of `tbmq.msg.shared`, and that of its state with the same number."""

    def __init__(self, number: int, strategies: Strategies, state: Iterable[Message] = ()) -> None:
        """`state` is the last record of each key in the state topic."""
        self.number = number
        self.dispatch = Dispatch(strategies=strategies)
        for message in state:
            self._restore(message)
        self.due = set(self.dispatch.parked)
        """Groups with parked messages whose members may have changed."""
        self.queues: dict[str, ParkedQueue] = {}
        """The groups whose parked messages are being given to a member, or discarded."""
        self.committed_offset = self.next_offset
        """Where a successor would begin."""
        self.reserved = 0
        """Sequence numbers below it may be used without a commit. A successor begins there."""

    @property
    def next_offset(self) -> int:
        """The first record that has not been dispatched."""
        return self.dispatch.state.next_offset

    def resume(self, offset: int, end: int, before: DispatchedPartition | None) -> None:
        """Continue at an offset of a partition that ends at `end`.

        `before` is this process's last attempt at the partition. Its writes are not repeated, unless another dispatcher
        has committed since: readers of the persisted log drop those that arrived after that one's higher numbers.
        """
        state = self.dispatch.state
        if offset < state.next_offset or state.source not in shared_record.STABLE_SOURCES:
            state.source = shared_record.new_stable_source()
            state.writer = ""
        state.next_offset = self.committed_offset = offset
        if before and before.dispatch.state.writer == state.writer and before.dispatch.written_offset <= end:
            self.dispatch.written_offset = before.dispatch.written_offset
        else:
            state.writer = secrets.token_hex(8)

    def take(self, records: Iterable[Message]) -> None:
        """Take the next records of the partition."""
        take = self.dispatch.take
        for record in records:
            take(offset_of(record), record.value(), record_headers(record))

    def written(self) -> None:
        """Every record that was taken has reached its member, or is parked or dropped."""
        self.dispatch.written_offset = max(self.dispatch.written_offset, self.next_offset)

    def remember(self, parks: Iterable[Park]) -> None:
        """Add durable messages to the queues that are being given."""
        room = REMEMBERED_BYTES - sum(queue.size for queue in self.queues.values())
        for park in parks:
            group = park.message.group
            if (queue := self.queues.get(group)) is None:
                continue
            if park.offset is None:  # only a new listing can find it
                del self.queues[group]
                self.due.add(group)
                continue
            size_before = queue.size
            queue.add(park.offset, park.message if room > 0 else None)
            room -= queue.size - size_before

    def may_append(self, writes: Sequence[Write]) -> bool:
        """Whether the planned writes can precede their commit."""
        return not writes or (self.dispatch.state.sequence <= self.reserved and is_repeatable(writes))

    def checkpoint(self) -> Checkpoint:
        """The state to commit, with a new reservation."""
        state = self.dispatch.state
        reserved = state.sequence + shared_record.RESERVED
        value = shared_record.encode_state(replace(state, sequence=reserved))
        return Checkpoint(self, state.next_offset, reserved, value)

    def _restore(self, message: Message) -> None:
        value = message.value()
        try:
            group = shared_record.decode_state_key(message.key())
            if group is not None:
                (self.dispatch.parked.discard if value is None else self.dispatch.parked.add)(group)
            elif value is not None:
                self.dispatch.state = shared_record.decode_state(value)
        except RecordError as error:
            log.warning("Skipping dispatcher state record %d:%s: %s", self.number, message.offset(), error)
