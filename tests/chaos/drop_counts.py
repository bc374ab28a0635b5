"""Reads what a stack says it has dropped: the store's count, and the counters in the components' state records."""

import asyncio
from collections import Counter
from collections.abc import Mapping
from contextlib import closing, suppress

from admin.stack.embedded import Stack
from sluicemq.contracts.state_record import ComponentState, GatewayState, RouterState, SinkState, decode
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io import KafkaException
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.stores import StoreError, open_store
from tests.chaos.history import DropCounts
from tests.chaos.timeline import Timeline

_INTERVAL = 2.0
_TIMEOUT = 5.0  # seconds; a reading that a fault holds up is left out


class Totals:
    """Sums the drop counters of all processes, including those that have ended."""

    def __init__(self) -> None:
        self._by_process: dict[tuple[str, object], Mapping[str, int]] = {}

    def add(self, state: ComponentState) -> None:
        """Take a process's next state record."""
        match state:
            case GatewayState():
                self._by_process[state.node, state.boot] = {
                    name: count
                    for name, count in state.counters.items()
                    if "dropped" in name or name == "disconnected_slow"
                }
            case RouterState():
                self._by_process["router", state.boot] = _prefixed("router", state.dropped)
            case SinkState():
                self._by_process[state.name, state.started_at_ms] = _prefixed("sink", state.dropped)

    def by_name(self) -> dict[str, int]:
        """The counters that are not zero."""
        return dict(sum(map(Counter, self._by_process.values()), Counter[str]()))


def _prefixed(component: str, dropped: Mapping[str, int]) -> dict[str, int]:
    return {f"{component}_dropped_{reason}": count for reason, count in dropped.items()}


async def watch_drops(stack: Stack, timeline: Timeline, readings: list[DropCounts]) -> None:
    """Add a reading every few seconds, until cancelled."""
    totals, topic, positions = Totals(), stack.topics.states, Counter[int]()
    offsets, reader = Offsets(stack.connection), RangeReader(stack.connection, timeout=_TIMEOUT)

    def read() -> DropCounts:
        at = timeline.now()
        for partition, end in offsets.ends(topic, offsets.partition_count(topic)).items():
            for record in reader.records(topic, partition, positions[partition], end):
                with suppress(RecordError):  # The topic also has tombstones, and keys of other kinds.
                    totals.add(decode(record.key(), record.value()))
            positions[partition] = end
        with closing(open_store(str(stack.store))) as store:
            return DropCounts(at, store.counts().dropped, totals.by_name())

    while True:
        with suppress(KafkaException, KafkaNotReadyError, StoreError):
            readings.append(await asyncio.to_thread(read))
            timeline.record(f"Counted as dropped: {readings[-1].store} in the store, {readings[-1].counters}")
        await asyncio.sleep(_INTERVAL)
