"""Starts and ends traces on the coordinator's events, and writes their steps."""

import asyncio
from typing import Any

from edge.gateway.tracing.tracer import Tracer
from sluicemq.contracts import trace_record
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.link.messages import CoordinatorChanged
from sluicemq.contracts.link.monitoring import RepeatTraces, TraceSwitched
from sluicemq.contracts.link.port import Link, Log
from sluicemq.contracts.trace_record import TraceSwitch


class Tracing:
    """An edge's active traces. Each expires here, even if its end never arrives."""

    def __init__(self, node: str, topics: KafkaTopics, link: Link) -> None:
        self.active: Tracer | None = None
        """The tracer, while there is a trace."""
        self._key = node.encode()
        self._link = link
        self._tracer = Tracer(node, topics, self._write, is_remote=link.is_remote)
        self._traces: dict[str, tuple[TraceSwitch, asyncio.TimerHandle]] = {}
        link.listen(TraceSwitched, self._switch)

    def start(self) -> None:
        """Resume the traces that are already active."""
        self._link.listen(CoordinatorChanged, self._resynchronize)
        self._link.send(RepeatTraces())

    def stop(self) -> None:
        """End all traces."""
        for trace in list(self._traces):
            self._end(trace)

    def _resynchronize(self, _: CoordinatorChanged) -> None:
        self.stop()  # the end of a trace may have been lost
        self._link.send(RepeatTraces())

    def _switch(self, event: TraceSwitched) -> None:
        trace = event.switch.trace
        self._end(trace)
        if event.seconds <= 0:
            return
        expiry = asyncio.get_running_loop().call_later(event.seconds, self._end, trace)
        self._traces[trace] = event.switch, expiry
        self._update()

    def _end(self, trace: str) -> None:
        if trace in self._traces:
            _, expiry = self._traces.pop(trace)
            expiry.cancel()
            self._update()

    def _update(self) -> None:
        self._tracer.select([switch for switch, _ in self._traces.values()])
        self.active = self._tracer if self._traces else None

    def _write(self, step: dict[str, Any]) -> None:
        self._link.append(Log.TRACE_STEPS, self._key, trace_record.encode_step(step))
