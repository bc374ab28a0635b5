"""Passes the switches of `tbmq.sys.trace` to this coordinator's edges."""

import logging
import time

from coordinator.services import Peer, Services
from sluicemq.contracts import trace_record
from sluicemq.contracts.link.monitoring import RepeatTraces, TraceSwitched
from sluicemq.contracts.trace_record import LONGEST_SECONDS, MAX_TRACES, TraceSwitch
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_io.batches import Batch, last_per_key
from sluicemq.telemetry.counters import Counters

log = logging.getLogger(__name__)


class TraceSwitches:
    """Keeps the active traces for edges that arrive later."""

    def __init__(self, services: Services, counters: Counters) -> None:
        self._services = services
        self._counters = counters
        self._active: dict[str, tuple[TraceSwitch, float]] = {}
        """With the time at which each ends."""
        services.on_request(RepeatTraces, self._repeat)

    def take(self, batch: Batch) -> None:
        """Apply records of the topic."""
        for record in last_per_key([batch.records]):
            try:
                self._apply(trace_record.decode_switch(record.key(), record.value()))
            except RecordError as error:
                self._counters.poison_records += 1
                log.warning("Skipping the trace switch at offset %s: %s", record.offset(), error)

    def _apply(self, switch: TraceSwitch) -> None:
        now = self._expire()
        was_active = self._active.pop(switch.trace, None) is not None
        seconds = max(0.0, min(switch.until_ms / 1_000 - now, LONGEST_SECONDS))
        if seconds and len(self._active) >= MAX_TRACES:
            log.warning("Ignoring trace %r: %d traces are active; end one first", switch.trace, MAX_TRACES)
            return
        if seconds:
            self._active[switch.trace] = switch, now + seconds
        if seconds or was_active:
            for peer in self._services.peers.values():
                peer.emit(TraceSwitched(switch, seconds))

    def _repeat(self, peer: Peer, _: RepeatTraces) -> None:
        now = self._expire()
        for switch, ends_at in self._active.values():
            peer.emit(TraceSwitched(switch, ends_at - now))

    def _expire(self) -> float:
        """Forget the traces that have ended, and return the time."""
        now = time.time()
        self._active = {trace: entry for trace, entry in self._active.items() if entry[1] > now}
        return now
