"""One dispatched partition of `tbmq.msg.shared`, with its state from `tbmq.msg.shared.state`."""

from __future__ import annotations

import logging
from collections.abc import Iterable

from contracts import shared_record
from contracts.errors import RecordError
from contracts.share_strategies import Strategies
from coordinator.shares.dispatch import Dispatch
from kafkaio import Message
from kafkaio.records import position_of, record_headers

log = logging.getLogger(__name__)


class DispatchedPartition:
    """A partition of `tbmq.msg.shared`, and that of its state with the same number."""

    def __init__(self, number: int, strategies: Strategies, state: Iterable[Message] = ()) -> None:
        """Args: `state` is the last record of each key in the state topic."""
        self.number = number
        self.dispatch = Dispatch(strategies=strategies)
        for message in state:
            self._restore(message)
        self.due = set(self.dispatch.parked)
        """Groups with parked messages whose members may have changed."""

    @property
    def next_offset(self) -> int:
        """The first record that has not been dispatched."""
        return self.dispatch.state.next_offset

    def take(self, message: Message) -> None:
        """Take the next record of the partition."""
        _, offset = position_of(message)
        self.dispatch.take(offset, message.value(), record_headers(message))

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
