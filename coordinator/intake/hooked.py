"""Decides the effects of a partition of `tbmq.msg.hooked`. No I/O.

The router writes at least once, so a record counts only if it is newer than all before it from its source partition.
A message and the output of its rules share an offset, and are told apart by the rules' numbers. That state commits
with the effects, in the metadata of the inbox's offset.
"""

from collections.abc import Callable
from typing import NamedTuple, override

from coordinator.intake.records import NO_ENVELOPE, Entry, checked_headers
from coordinator.intake.sources import Effects, Source
from coordinator.publishing.records import HookedMessage, Prepared
from sluicemq.contracts import hooked_record, probe_record
from sluicemq.contracts.hooked_record import HookedRecord, Pause
from sluicemq.contracts.link.port import Result
from sluicemq.contracts.retained_record import RetainedRecord
from sluicemq.contracts.routed_record import RULE_STRIDE, RULES, is_of_rule, partition_at_source
from sluicemq.formats.errors import ContractError
from sluicemq.kafka_io import Message
from sluicemq.kafka_io.batches import offset_of

_METADATA_CHARACTERS = 4_000  # Kafka allows 4,096, which is enough for about 250 source partitions


class _Taken(NamedTuple):
    """The newest message of a source partition."""

    offset: int
    outputs: int
    """What is taken of it: `_SETTLED`, the message itself in bit 1, and the output of rule n in bit n + 1."""


_SETTLED = 1
"""The bit for a message whose notice needs no further record."""


class HookedSource(Source):
    """Read by the intake of the inbox's partition with the same number."""

    def __init__(
        self,
        topic: str,
        partition: int,
        metadata: str,
        retain: Callable[[HookedRecord], list[RetainedRecord]],
    ) -> None:
        """`metadata` is what was committed last; `retain` returns the records that store a value."""
        next_offset, *entries = metadata.split() or ["0"]
        super().__init__(topic, partition, int(next_offset))
        self._retain = retain
        self._taken: dict[int, _Taken] = {}
        for entry in entries:
            source, offset, outputs = map(int, entry.split(":"))
            self._taken[source] = _Taken(offset, outputs)

    @property
    def metadata(self) -> str:
        """The position and the deduplication state; empty in a cluster that has never had hooks."""
        if not self.next_offset:
            return ""
        entries = [f"{source}:{offset}:{outputs}" for source, (offset, outputs) in self._taken.items()]
        while sum(map(len, entries)) + len(entries) > _METADATA_CHARACTERS:
            del entries[0]  # the partition that has been quiet for longest
        return " ".join([str(self.next_offset), *entries])

    @override
    def read(self, record: Message) -> list[Entry]:
        offset = offset_of(record)
        try:
            if record.key() == hooked_record.PAUSE_KEY and (pause := Pause(record.value() or b"")).ends:
                return [Entry(offset, NO_ENVELOPE, pause)]
            headers = checked_headers(record)
            if probe_record.is_answer(headers):
                return [Entry(offset, NO_ENVELOPE, b"")]
            hooked = hooked_record.decode(record.value(), headers)
        except ContractError as error:
            return [Entry(offset, NO_ENVELOPE, error)]
        is_message = hooked.action == hooked_record.PUBLISH
        return [Entry(offset, NO_ENVELOPE, HookedMessage(hooked) if is_message else hooked)]

    @override
    def is_duplicate(self, entry: Entry) -> bool:
        if not isinstance(entry.content, HookedMessage | HookedRecord):
            return False
        partition, offset = entry.content.source
        taken = self._taken.get(partition_at_source(partition))
        if taken is None or offset > taken.offset:
            return False
        return offset < taken.offset or bool(taken.outputs & _output_bit(entry.content))

    @override
    def _apply(self, entry: Entry, prepared: Prepared | Result, effects: Effects) -> None:
        content = entry.content
        effects.needs_commit = True
        if isinstance(content, bytes) or self.is_duplicate(entry):
            return
        if isinstance(content, HookedMessage | HookedRecord):
            self._take(*content.source, _output_bit(content))
        if not isinstance(content, HookedRecord):
            self._publish(entry, prepared, effects)
        elif content.action == hooked_record.SETTLE:
            effects.retained.append(content.settlement)
        elif stored := self._retain(content):
            effects.retained += stored
            if content.reviewed_topic is not None:  # its settlement would say that it has no result
                self._take(*content.source, _SETTLED)

    def _take(self, partition: int, offset: int, output: int) -> None:
        source = partition_at_source(partition)
        taken = self._taken.pop(source, None)
        earlier_outputs = taken.outputs if taken is not None and taken.offset == offset else 0
        self._taken[source] = _Taken(offset, earlier_outputs | output)


def _output_bit(content: HookedMessage | HookedRecord) -> int:
    if isinstance(content, HookedRecord) and content.action == hooked_record.SETTLE:
        return _SETTLED
    partition, _ = content.source
    return 2 << ((partition - RULES) // RULE_STRIDE if is_of_rule(partition) else 0)
