"""The partitions of one group member, each loading or loaded. For the polling thread only."""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable, Iterable
from concurrent.futures import CancelledError, Future, ThreadPoolExecutor
from contextlib import ExitStack, closing
from dataclasses import dataclass, field
from typing import Generic

from confluent_kafka import Consumer, KafkaException, Message, Producer, TopicPartition

from kafkaio.batches import Batch
from kafkaio.clients import new_consumer
from kafkaio.groups.members import committed_offsets
from kafkaio.groups.role import GroupBatch, GroupSpec, Role, State, Takeover
from kafkaio.groups.stalls import Stalls
from kafkaio.offsets import Offsets
from kafkaio.ranges import RangeReader
from kafkaio.transactions import fencing_producer

log = logging.getLogger(__name__)

_SPARE_IDS = 3  # one is used up for each broker that takes an unreplicated destination down with it
_LOADS_BEFORE_SPARES = 2
"""An ordinary failover blocks an id too. A spare would leave its transaction open until that times out."""
_LOADERS = 16  # loads mostly wait for Kafka; each needs three clients meanwhile


@dataclass
class _Writer:
    """A transactional id. It outlives its producers, so that an abandoned load cannot fence a later one."""

    lock: threading.Lock = field(default_factory=threading.Lock)
    producer: tuple[int, Producer] | None = None
    """With the generation that it was made for."""
    generation: int = 0


@dataclass
class _Slot(Generic[State]):
    """One attempt to own a partition; a reload replaces it."""

    writer: _Writer
    generation: int
    cancelled: threading.Event = field(default_factory=threading.Event)
    loading: Future[tuple[State, Producer | None]] | None = None
    loaded: tuple[State, Producer | None] | None = None
    is_fetching: bool = False
    failed_loads: int = 0


class Assignment(Generic[State]):
    """Loads partitions in the background, and fetches each from where its state ends."""

    def __init__(self, spec: GroupSpec, role: Role[State], consumer: Consumer, stalls: Stalls) -> None:
        self._spec, self._role, self._consumer, self._stalls = spec, role, consumer, stalls
        self._writer_id: Callable[[int], str] = spec.transactional_id or str
        self._slots: dict[int, _Slot[State]] = {}
        self._writers: dict[str, _Writer] = {}
        self._pool = ThreadPoolExecutor(_LOADERS, f"{spec.name} loader")

    @property
    def states(self) -> dict[int, State]:
        """The loaded partitions."""
        return {number: slot.loaded[0] for number, slot in self._slots.items() if slot.loaded}

    @property
    def is_settled(self) -> bool:
        """Whether every partition is loaded and being fetched."""
        return all(slot.is_fetching for slot in self._slots.values())

    def add(self, partitions: Iterable[int]) -> None:
        """Take on partitions; `advance` starts loading them."""
        for number in partitions:
            writer = self._writers.setdefault(self._writer_id(number), _Writer())
            self._slots[number] = _Slot(writer, writer.generation)

    def remove(self, partitions: Iterable[int]) -> None:
        """Give up partitions."""
        for number in partitions:
            self._discard(number)
            self._stalls.end(number)

    def reload(self, partitions: Iterable[int]) -> None:
        """Discard the state and producers of these partitions, and of all that share a producer with them."""
        ids = set(map(self._writer_id, partitions))
        affected = [number for number in self._slots if self._writer_id(number) in ids]
        for number in affected:
            self._discard(number)
        self.add(affected)

    def batch(self, polled: Batch) -> GroupBatch[State]:
        """A batch of polled records. Those of a paused partition are dropped, and fetched again after its seek."""
        found: dict[int, list[Message]] = {}
        for record in polled.records:
            found.setdefault(record.partition() or 0, []).append(record)
        fetching = [number for number, slot in self._slots.items() if slot.is_fetching]
        return GroupBatch(
            self.states,
            {n: found[n] for n in fetching if n in found},
            {
                n: slot.loaded[1]
                for n, slot in self._slots.items()
                if slot.loaded and slot.loaded[1] is not None
            },
            self._consumer.consumer_group_metadata(),
            self._spec.kafka,
            {n: end for (_, n), end in polled.ends.items() if n in fetching},
        )

    def pause(self) -> None:
        """Stop fetching until `resume`."""
        for number, slot in self._slots.items():
            if slot.is_fetching:
                self._consumer.pause([TopicPartition(self._spec.topic, number)])
                slot.is_fetching = False

    def resume(self) -> None:
        """Fetch every loaded partition. No batch may be in progress."""
        for number, slot in self._slots.items():
            if not slot.loaded or slot.is_fetching:
                continue
            if self._spec.fetches:
                position = TopicPartition(self._spec.topic, number, slot.loaded[0].next_offset)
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
                slot.loading = self._pool.submit(self._load, number, slot, self._stalls.backoff(number))
            elif slot.loaded is None and slot.loading.done():
                if (error := slot.loading.exception()) is None:
                    slot.loaded = slot.loading.result()
                else:
                    self._stalls.failed([number], f"cannot load partition {number}", error)
                    slot.loading = None
                    slot.failed_loads += 1

    def close(self) -> None:
        """Give up all partitions and wait for the loaders to end."""
        self.remove(list(self._slots))
        self._pool.shutdown(cancel_futures=True)
        self._writers.clear()

    def _discard(self, number: int) -> None:
        if (slot := self._slots.pop(number, None)) is None:
            return
        slot.cancelled.set()
        if not any(other.writer is slot.writer for other in self._slots.values()):
            slot.writer.generation += 1
            slot.writer.producer = None

    # loader threads

    def _load(self, number: int, slot: _Slot[State], backoff: float) -> tuple[State, Producer | None]:
        spec, is_cancelled = self._spec, slot.cancelled.is_set
        slot.cancelled.wait(backoff)
        began_at = time.monotonic()
        with ExitStack() as stack:
            # Not the member's consumer: a call on it would block its polls. This one connects during the fencing.
            lookup = None
            if spec.commits_offsets:
                lookup = stack.enter_context(closing(new_consumer(spec.kafka, {"group.id": spec.group})))
            producer = self._fence(number, slot)
            committed = TopicPartition(spec.topic, number)
            if lookup is not None and not is_cancelled():
                # This also waits for a transaction that the previous owner has open under another id.
                [committed] = committed_offsets(lookup, spec.topic, [number])
            offsets = stack.enter_context(Offsets(spec.kafka, committed=False, is_cancelled=is_cancelled))
            reader = stack.enter_context(RangeReader(spec.kafka, is_cancelled=is_cancelled))
            state = self._role.load(Takeover(number, committed, offsets, reader))
        seconds = time.monotonic() - began_at
        log.info(
            "%s: loaded partition %d in %.1f s, at offset %d", spec.name, number, seconds, state.next_offset
        )
        return state, producer

    def _fence(self, number: int, slot: _Slot[State]) -> Producer | None:
        spec, writer = self._spec, slot.writer
        if spec.transactional_id is None:
            return None
        with writer.lock:
            if slot.cancelled.is_set():
                raise CancelledError
            if (made := writer.producer) is not None and made[0] == slot.generation:
                return made[1]
            may_bypass = spec.commits_offsets and slot.failed_loads >= _LOADS_BEFORE_SPARES
            producer = fencing_producer(
                spec.kafka,
                spec.transactional_id(number),
                timeout_ms=spec.transaction_timeout_ms,
                spare_ids=_SPARE_IDS if may_bypass else 0,
            )
            if writer.generation == slot.generation:
                writer.producer = slot.generation, producer
            return producer
