"""The traces that were started through the API. Each has a thread that collects its steps in this process."""

import logging
import threading
from collections.abc import Callable
from dataclasses import dataclass

from admin.clients.errors import ConflictError, NotFoundError
from admin.clients.outcomes import recorded
from admin.errors import KafkaUnavailableError
from admin.traced_messages import TracedMessage, TracedMessages, describe_step, is_failure, step_time_ms
from admin.traces import Trace
from sluicemq.contracts.trace_record import MAX_TRACES
from sluicemq.kafka_io import KafkaException

MAX_MESSAGES = 100
"""Kept per trace, newest last."""
MAX_STEPS = 200
"""Returned per message; a large fan-out has several for each subscriber."""

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class TraceStep:
    """One step of a message."""

    step: str
    after_ms: float
    """Since the message's first step."""
    description: str
    is_failure: bool = False


@dataclass(frozen=True)
class MessageTrace:
    """A message and its steps, in time order. A step in a client's life, such as its CONNECT, has an empty topic."""

    topic: str
    position: str | None
    """Its partition and offset in `tbmq.msg.all`, once that is known."""
    at_ms: int
    steps: list[TraceStep]
    more_steps: int
    """How many later steps are not listed."""


@dataclass(frozen=True)
class TraceReport:
    """A trace and its newest messages."""

    id: str
    is_running: bool
    messages: list[MessageTrace]
    """Newest first."""
    omitted_steps: int
    """Steps that gateways left out because of their rate limit."""


class _Collector:
    def __init__(self, trace: Trace) -> None:
        self._trace = trace
        self._messages = TracedMessages(MAX_MESSAGES)
        self._lock = threading.Lock()
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self._run, name=f"trace {trace.id}", daemon=True)

    def report(self) -> TraceReport:
        with self._lock:
            messages = [_message(message) for message in reversed(self._messages.messages)]
        is_running = self.thread.is_alive() and not self.stopping.is_set()
        return TraceReport(self._trace.id, is_running, messages, self._messages.left_out)

    def stop(self) -> None:
        self._trace.disable()  # in the caller's thread, so that the caller learns of a failure
        self.stopping.set()
        self.thread.join()  # a trace counts towards MAX_TRACES until its thread has ended

    def _run(self) -> None:
        try:
            try:
                for step in self._trace.steps():
                    if self.stopping.is_set():
                        break
                    if step is not None:
                        with self._lock:
                            self._messages.take(step)
            finally:
                self._trace.end()
        except (KafkaUnavailableError, KafkaException) as error:
            _log.warning("Trace %s has failed: %s", self._trace.id, error)


class RunningTraces:
    """Thread-safe. An ended trace stays readable until a new one needs its place."""

    def __init__(self, create: Callable[[str | None, str | None], Trace]) -> None:
        """`create` takes a client id and a filter."""
        self._create = create
        self._collectors: dict[str, _Collector] = {}
        self._starting = threading.Lock()

    def start(self, client_id: str | None, filter: str | None, seconds: float) -> TraceReport:
        """Enable a trace on all gateways.

        Raises:
            ConflictError: Too many are running.
            KafkaUnavailableError: Kafka is unavailable.
        """
        with self._starting:
            if len(self._collectors) >= MAX_TRACES:
                ended = next(
                    (id for id, collector in self._collectors.items() if not collector.thread.is_alive()),
                    None,
                )
                if ended is None:
                    raise ConflictError(f"{MAX_TRACES} traces are running: stop one first")
                del self._collectors[ended]
            trace = self._create(client_id, filter)
            trace.begin(seconds)
            collector = self._collectors[trace.id] = _Collector(trace)
            collector.thread.start()
        return collector.report()

    def report(self, trace_id: str) -> TraceReport:
        """What a trace has collected; raises `NotFoundError`."""
        return self._find(trace_id).report()

    def stop(self, trace_id: str) -> None:
        """End a trace early.

        Raises:
            NotFoundError: This process does not have it.
            KafkaUnavailableError: The write to Kafka failed, and the trace goes on.
        """
        collector = self._find(trace_id)
        with recorded(f"Stopped the trace {trace_id}"):
            collector.stop()

    def close(self) -> None:
        """End all traces."""
        collectors = list(self._collectors.values())
        for collector in collectors:
            collector.stopping.set()
        for collector in collectors:
            collector.thread.join()

    def _find(self, trace_id: str) -> _Collector:
        if (collector := self._collectors.get(trace_id)) is None:
            raise NotFoundError(f"this admin server has no trace {trace_id!r}")
        return collector


def _message(message: TracedMessage) -> MessageTrace:
    ordered = list(message.ordered())
    steps = [
        TraceStep(step["step"], round(after, 1), describe_step(step), is_failure(step))
        for after, step in ordered[:MAX_STEPS]
    ]
    topic = next((step["topic"] for step in message.steps if step.get("topic")), "")
    at_ms = round(step_time_ms(ordered[0][1]))
    return MessageTrace(topic, message.position, at_ms, steps, len(ordered) - len(steps))
