"""The forwarders' consumer group. Owning a partition of `tbmq.client.attachments` means forwarding that of the log."""

import asyncio
import logging
import threading
from collections.abc import Collection, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import override

from coordinator.context import CoordinatorContext
from coordinator.forwarding.forwarder import Forwarder, OwnershipTerm
from sluicemq.contracts.attachment_record import AttachmentRecord, StreamUpdate
from sluicemq.contracts.consumer_groups import forwarders_group
from sluicemq.contracts.link import messages
from sluicemq.contracts.persisted_log import Position, Repeats
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_config.errors import OffsetsRewoundError
from sluicemq.kafka_io import Message
from sluicemq.kafka_io.batches import offset_of
from sluicemq.kafka_io.groups.role import GroupBatch, GroupRole, GroupSpec, Takeover
from sluicemq.kafka_io.groups.worker import GroupWorker
from sluicemq.stores.errors import StoreUnavailableError
from sluicemq.stores.port import Store

log = logging.getLogger(__name__)

_IDLE = 0.2  # seconds that a stop or a new partition may wait
_STORE_TIMEOUT = 2.0  # seconds that connected clients wait for a silent store when their partition moves


def check_position(topic: str, partition: int, stored: Position | None, end: int) -> None:
    """Raise `OffsetsRewoundError` if the store is ahead of the log. Read `stored` before `end`."""
    if stored is not None and stored.next_offset > end:
        raise OffsetsRewoundError(
            f"The session store has read {topic} partition {partition} up to offset {stored.next_offset}, "
            f"but it ends at {end}: the topic was recreated or truncated, or the store belongs to another "
            "cluster. Stop the sink and empty the store; the sink rebuilds it from Kafka."
        )


class ForwarderRole(GroupRole[OwnershipTerm]):
    """Passes the assignment and the edges' requests to the forwarder in the event loop. It commits nothing."""

    def __init__(self, context: CoordinatorContext, store: Store, forwarder: Forwarder) -> None:
        self._topics = context.topics
        self._counters = context.counters
        self._store = store
        self._forwarder = forwarder
        self._loop = asyncio.get_running_loop()
        spec = GroupSpec(
            name="forwarding",
            kafka=context.kafka,
            group=forwarders_group(self._topics.prefix),
            topic=self._topics.attachments,
            client_id=context.member,
            session_timeout_ms=context.session_timeout_ms,
            is_cut_off=context.is_cut_off,
            transactional_id=None,
        )
        self.worker = GroupWorker(spec, self)

    def load(self, takeover: Takeover) -> OwnershipTerm:
        """Skip earlier requests: the next heartbeats make every edge attach again."""
        number = takeover.partition
        topic = self._topics.persisted
        stored = self._start(takeover)
        end = takeover.offsets.end(topic, number)
        check_position(topic, number, stored, end)
        return OwnershipTerm(stored, end, takeover.offsets.end(self._topics.attachments, number))

    def process(self, batch: GroupBatch[OwnershipTerm]) -> None:
        """Wait for the event loop, so that a blocked one is reported and loses its partitions (I16)."""
        updates = {number: list(self._decode(records)) for number, records in batch.records.items()}
        applied = threading.Event()
        self._loop.call_soon_threadsafe(self._forwarder.apply, batch.states, updates)
        self._loop.call_soon_threadsafe(applied.set)
        while not applied.wait(_IDLE):
            if self.worker.stopping.is_set():
                return
        for number, records in batch.records.items():
            batch.states[number].next_offset = offset_of(records[-1]) + 1

    @override
    def idle_seconds(self, states: Collection[OwnershipTerm]) -> float:
        return _IDLE

    def rebalanced(self, *, is_lost: bool) -> None:
        """Stop forwarding while outside the group."""
        self._loop.call_soon_threadsafe(self._forwarder.rebalanced)
        if is_lost:
            self._loop.call_soon_threadsafe(self._forwarder.apply, {}, {})

    def _start(self, takeover: Takeover) -> Position | None:
        """The store's position, or else the log's end: connected clients bring their own deduplication state."""
        number = takeover.partition
        thread = ThreadPoolExecutor(1, "store-position")
        try:
            return thread.submit(self._store.partition_position, number).result(_STORE_TIMEOUT)
        except (StoreUnavailableError, TimeoutError) as error:
            log.warning(
                "Taking over persisted partition %d without the store: %s", number, str(error) or "timed out"
            )
            return Position(takeover.offsets.end(self._topics.persisted, number), Repeats().to_json())
        finally:
            thread.shutdown(wait=False)

    def _decode(self, records: Sequence[Message]) -> Iterator[StreamUpdate]:
        for record in records:
            try:
                yield from messages.decode(AttachmentRecord, record.value()).updates
            except RecordError as error:
                self._counters.poison_records += 1
                log.warning(
                    "Skipping attachment record %s:%s: %s", record.partition(), record.offset(), error
                )
