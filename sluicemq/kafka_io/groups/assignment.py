"""The partitions of one group member, each loading or loaded. For the polling thread only."""

import logging
import math
import threading
import time
from collections.abc import Iterable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass, field
from functools import partial

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, TopicPartition

from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.kafka_io.batches import Batch
from sluicemq.kafka_io.clients import new_consumer
from sluicemq.kafka_io.destinations import DestinationLostError
from sluicemq.kafka_io.groups.members import committed_offsets
from sluicemq.kafka_io.groups.positions import Positions
from sluicemq.kafka_io.groups.role import GroupBatch, GroupRole, GroupSpec, PartitionState, Takeover, Write
from sluicemq.kafka_io.groups.stalls import Stalls
from sluicemq.kafka_io.groups.writers import Writers
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.records import size_of
from sluicemq.kafka_io.shared_clients import shared_clients
from sluicemq.kafka_io.transactions import transaction

log = logging.getLogger(__name__)

_LOADS_BEFORE_SPARES = 2
"""An ordinary failover blocks an id too. A spare would leave its transaction open until that times out."""
_LOADERS = 8  # loads mostly wait for Kafka; each needs two clients meanwhile
_TICK = 0.02  # seconds
_NEW_GENERATION = 2.0  # seconds for the polling thread to learn of the rebalance that aborted a transaction
_MEMBERSHIP_AGE = 1.0  # seconds; in case the generation changes without a rebalance callback
_COMMITTED = 5.0  # seconds for the group's offset; the member's other loads wait meanwhile


@dataclass
class _Slot[State: PartitionState]:
    """One attempt to own a partition; a reload replaces it."""

    cancelled: threading.Event = field(default_factory=threading.Event)
    loading: Future[State] | None = None
    state: State | None = None
    is_fenced: bool = False
    is_fetching: bool = False
    failed_loads: int = 0
    positions: Positions | None = None
    copied_offset: int | None = None
    loaded_at: TopicPartition | None = None
    """Its position, until a transaction has committed it. So an idle partition gets its expired offset back, and the
    records that retention has deleted before it are counted once."""
    records: list[Message] = field(default_factory=list)
    end: int | None = None
    """What has been polled for the next batch."""


class _Loaders:
    """The threads and the client that loads need. They exist only until the member works normally."""

    def __init__(self, spec: GroupSpec) -> None:
        self.pool = ThreadPoolExecutor(_LOADERS, f"{spec.name} loader")
        # Not the member's consumer: a call on it would block its polls.
        self.lookup = new_consumer(spec.kafka, {"group.id": spec.group}) if spec.transactional_id else None

    def close(self) -> None:
        self.pool.shutdown(cancel_futures=True)
        if self.lookup is not None:
            self.lookup.close()


class Assignment[State: PartitionState]:
    """Loads partitions in the background, and fetches each from where its state ends."""

    def __init__(self, spec: GroupSpec, role: GroupRole[State], consumer: Consumer, stalls: Stalls) -> None:
        self._spec = spec
        self._role = role
        self._consumer = consumer
        self._stalls = stalls
        self._slots: dict[int, _Slot[State]] = {}
        self._id_of = spec.transactional_id or str
        self._writers = Writers(spec.kafka, self._id_of)
        self._membership: object = None
        self._membership_at = -math.inf
        self._awaits_generation = False
        self._loaders: _Loaders | None = None

    @property
    def states(self) -> dict[int, State]:
        """The loaded partitions."""
        return {number: slot.state for number, slot in self._slots.items() if slot.state is not None}

    def __contains__(self, partition: int) -> bool:
        return partition in self._slots

    @property
    def is_empty(self) -> bool:
        """Whether it has no partition, loaded or not."""
        return not self._slots

    @property
    def is_settled(self) -> bool:
        """Whether every partition is loaded and being fetched."""
        return all(slot.is_fetching for slot in self._slots.values())

    def add(self, partitions: Iterable[int]) -> None:
        """Take on partitions; `advance` starts loading them."""
        self._membership_at = -math.inf
        for number in partitions:
            self._slots[number] = _Slot()

    def remove(self, partitions: Iterable[int]) -> None:
        """Give up partitions."""
        self._membership_at = -math.inf
        for number in partitions:
            self._discard(number)
            self._stalls.end(number)

    def reload(self, partitions: Iterable[int]) -> None:
        """Discard the state and producers of these partitions, and of all with the same transactional id."""
        ids = set(map(self._id_of, partitions))
        affected = [number for number in self._slots if self._id_of(number) in ids]
        for number in affected:
            self._discard(number)
        self.add(affected)

    @property
    def waiting(self) -> int:
        """How many records wait for the next batch."""
        return sum(len(slot.records) for slot in self._slots.values())

    @property
    def waiting_bytes(self) -> int:
        """Their size, which takes a while to measure."""
        return sum(size_of(record) for slot in self._slots.values() for record in slot.records)

    def take(self, polled: Batch) -> None:
        """Keep polled records for the next batch. Those of a paused partition are fetched again after its seek."""
        fetching: dict[int | None, _Slot[State]] = {
            n: slot for n, slot in self._slots.items() if slot.is_fetching
        }
        for record in polled.records:
            if (slot := fetching.get(record.partition())) is not None:
                slot.records.append(record)
        for (_, number), end in polled.ends.items():
            if number in fetching:
                fetching[number].end = end

    def batch(self, *, is_empty: bool = False) -> GroupBatch[State]:
        """The next batch; an empty one leaves the polled records waiting."""
        loaded = {number: slot for number, slot in self._slots.items() if slot.state is not None}
        polled = {} if is_empty else loaded
        self.update_membership()
        batch = GroupBatch(
            self.states,
            {number: slot.records for number, slot in polled.items() if slot.records},
            partial(self._commit, loaded, self._membership),
            {number: slot.end for number, slot in polled.items() if slot.end is not None},
        )
        for slot in polled.values():
            slot.records = []
            slot.end = None
        return batch

    def uncopied(self) -> list[TopicPartition]:
        """The positions to commit although they have not moved, once all partitions are loaded."""
        return [
            slot.loaded_at for slot in self._slots.values() if slot.loaded_at is not None and self.is_settled
        ]

    def update_membership(self) -> None:
        """Note the group's generation for the transactions of the batch in progress, if it may have changed.

        Asking holds the GIL while it waits for librdkafka's thread. An outdated generation is safe: Kafka rejects it.
        """
        now = time.monotonic()
        is_due = self._awaits_generation or now - self._membership_at > _MEMBERSHIP_AGE
        if self._spec.transactional_id and is_due:
            self._membership = self._consumer.consumer_group_metadata()
            self._membership_at = now

    def pause(self) -> None:
        """Stop fetching until `resume`."""
        for number, slot in self._slots.items():
            if slot.is_fetching:
                self._consumer.pause([TopicPartition(self._spec.topic, number)])
                slot.is_fetching = False
                slot.records = []
                slot.end = None

    def resume(self) -> None:
        """Fetch every loaded partition. No batch may be in progress."""
        for number, slot in self._slots.items():
            if slot.state is None or slot.is_fetching:
                continue
            if self._spec.fetches:
                position = TopicPartition(self._spec.topic, number, slot.state.next_offset)
                try:
                    self._consumer.seek(position)
                except KafkaException as error:  # its fetcher has not started yet
                    log.debug("%s: cannot seek partition %d yet: %s", self._spec.name, number, error)
                    continue
                self._consumer.resume([position])
            slot.is_fetching = True
            self._stalls.loaded(number)

    def advance(self) -> None:
        """Start the loads that are needed and collect those that have finished."""
        for number, slot in self._slots.items():
            if slot.loading is None:
                self._consumer.pause([TopicPartition(self._spec.topic, number)])
                self._stalls.begin(number, f"partition {number} is still loading")
                if self._loaders is None:
                    self._loaders = _Loaders(self._spec)
                loaders = self._loaders
                backoff = self._stalls.backoff(number)
                slot.loading = loaders.pool.submit(self._load, number, slot, loaders.lookup, backoff)
            elif slot.state is None and slot.loading.done():
                if (error := slot.loading.exception()) is None:
                    slot.state = slot.loading.result()
                else:
                    self._stalls.failed([number], f"cannot load partition {number}", error)
                    slot.loading = None
                    slot.failed_loads += 1
        if self._loaders is not None and self.is_settled and self._stalls.is_clear:
            threading.Thread(
                target=self._loaders.close, name=f"{self._spec.name} loader", daemon=True
            ).start()
            self._loaders = None

    def close(self) -> None:
        """Give up all partitions and wait for the loaders to end."""
        self.remove(list(self._slots))
        if self._loaders is not None:
            self._loaders.close()

    def _discard(self, number: int) -> None:
        if (slot := self._slots.pop(number, None)) is not None:
            slot.cancelled.set()
            self._writers.keep_for(self._slots)

    # the batch's thread

    def _commit(
        self,
        loaded: dict[int, _Slot[State]],
        polled_as: object,
        offsets: Sequence[TopicPartition],
        write: Write,
        changed: set[int],
    ) -> None:
        def membership() -> object:
            """The current one, unless a rebalance has taken one of the batch's partitions."""
            current = self._membership
            return polled_as if any(slot.cancelled.is_set() for slot in loaded.values()) else current

        first = offsets[0].partition
        sent_as = None
        moved = [
            position for position in offsets if position.offset != loaded[position.partition].copied_offset
        ]
        while True:
            producer, partition = self._writers.current or self._writers.fence(first, loaded[first].cancelled)
            changed.add(partition)  # after a failure, its load completes or aborts the transaction
            try:
                with transaction(producer, self._spec.kafka) as opened:
                    if positions := loaded[first].positions:
                        positions.write(opened, moved)
                    write(opened)
                    opened.send_offsets(offsets, sent_as := membership())
                for position in moved:
                    loaded[position.partition].copied_offset = position.offset
                    loaded[position.partition].loaded_at = None
                return
            except DestinationLostError:
                self._writers.blocked.add(self._id_of(partition))
                raise
            except KafkaException as error:
                if error.args[0].code() != KafkaError.ILLEGAL_GENERATION:
                    raise
                deadline = time.monotonic() + round_trip(self._spec.kafka).limit(_NEW_GENERATION)
                self._awaits_generation = True
                try:
                    while membership() in (sent_as, polled_as):
                        if loaded[first].cancelled.wait(_TICK) or time.monotonic() > deadline:
                            raise
                finally:
                    self._awaits_generation = False

    # loader threads

    def _load(self, number: int, slot: _Slot[State], lookup: Consumer | None, backoff: float) -> State:
        spec = self._spec
        is_cancelled = slot.cancelled.is_set
        slot.cancelled.wait(backoff)
        began_at = time.monotonic()
        committed = TopicPartition(spec.topic, number)
        ends = {}
        offsets = Offsets(spec.kafka, committed=False, is_cancelled=is_cancelled)
        if lookup is not None:
            if spec.state_topics:
                shared_clients(spec.kafka).prepare_range_consumers()  # they connect during the fencing
            self._fence(number, slot)
            # This also waits for a transaction that the previous owner has open under another id.
            seconds = round_trip(spec.kafka).limit(_COMMITTED, 8)
            [committed] = committed_offsets(lookup, spec.topic, [number], seconds)
            found = offsets.ends_of([(topic, number) for topic in (spec.topic, *spec.state_topics)])
            ends = {topic: end for (topic, _), end in found.items()}
        reader = RangeReader(spec.kafka, is_cancelled=is_cancelled)
        if spec.positions:
            slot.positions = Positions(spec.kafka, spec.positions, spec.group, spec.topic)
            if committed.offset < 0 < ends[spec.topic]:
                committed = slot.positions.read(offsets, reader).get(number, committed)
        state = self._role.load(Takeover(number, committed, ends, offsets, reader, spec.count_deleted))
        if spec.positions:
            slot.loaded_at = TopicPartition(spec.topic, number, state.next_offset, committed.metadata or "")
        seconds = time.monotonic() - began_at
        log.info(
            "%s: loaded partition %d in %.1f s, at offset %d", spec.name, number, seconds, state.next_offset
        )
        return state

    def _fence(self, number: int, slot: _Slot[State]) -> None:
        if not slot.is_fenced:
            may_use_spare = slot.failed_loads >= _LOADS_BEFORE_SPARES
            self._writers.fence(number, slot.cancelled, may_use_spare=may_use_spare)
            slot.is_fenced = True
