"""Sends the coordinator's probes through the router, and prunes pending routes by their answers."""

import asyncio
import logging
from collections.abc import Callable
from functools import partial

from coordinator.publishing.route_pruner import RoutePruner
from coordinator.publishing.router_view import RouterView
from coordinator.subscriptions.pending_routes import PendingRoutes
from sluicemq.contracts import probe_record
from sluicemq.contracts.probe_record import ProbeAnswer
from sluicemq.kafka_config.errors import KafkaIOError, OffsetsRewoundError
from sluicemq.kafka_io import KafkaError, Message
from sluicemq.kafka_io.appender import Appender
from sluicemq.kafka_io.records import position_of
from sluicemq.telemetry.log_throttle import LogThrottle

log = logging.getLogger(__name__)

_IDLE = 10  # intervals between probes while there is no route to prune
_UNRESPONSIVE = 10  # this many outstanding probes mean that the router is down
_WARN_SECONDS = 60.0  # between warnings while it stays down


class Prober:
    """Sends a probe to every partition of `tbmq.msg.all` at a steady interval."""

    def __init__(
        self,
        topic: str,
        source_partitions: int,
        node: str,
        appender: Appender,
        routes: PendingRoutes,
        view: RouterView,
        interval: float,
        on_first_answer: Callable[[], None],
    ) -> None:
        self._topic = topic
        self._partitions = source_partitions
        self._node = node
        self._appender = appender
        self._routes = routes
        self.pruner = RoutePruner(topic, source_partitions, appender, routes)
        self._view = view
        self._interval = interval
        self._on_first_answer = on_first_answer
        self._loop = asyncio.get_running_loop()
        self._timer: asyncio.TimerHandle | None = None
        self._sequence = 0
        self._last_offsets: dict[int, int] = {}
        self._skipped = 0
        self._log_throttle = LogThrottle(_WARN_SECONDS)
        self._latency_listeners: list[Callable[[float], None]] = []

    def on_latency(self, listener: Callable[[float], None]) -> None:
        """Report the seconds that each completed probe took."""
        self._latency_listeners.append(listener)

    def start(self) -> None:
        """Start probing."""
        self._tick()

    def stop(self) -> None:
        """Stop probing."""
        if self._timer:
            self._timer.cancel()

    def answered(self, answer: ProbeAnswer) -> None:
        """Take a probe's answer from this node's downlink."""
        if not self._view.answered(answer, self._loop.time()):
            return
        if self._view.latency is not None:
            for listener in self._latency_listeners:
                listener(self._view.latency)
        self.pruner.request(self._view.versions)
        if self._view.completed == 1:
            self._on_first_answer()

    @property
    def has_answer(self) -> bool:
        """Whether a probe has ever been answered in full."""
        return self._view.completed > 0

    @property
    def waiting_for(self) -> float | None:
        """The age of the oldest unanswered probe in seconds, or None. Any thread may read it."""
        since = self._view.waiting_since
        return None if since is None else self._loop.time() - since

    def _tick(self) -> None:
        self._timer = self._loop.call_later(self._interval, self._tick)
        self._skipped += 1
        is_idle = self._view.latencies and not len(self._routes) and not self._view.outstanding
        if is_idle and self._skipped < _IDLE:
            return
        self._skipped = 0
        self._send()

    def _send(self) -> None:
        self._sequence += 1
        outstanding = self._view.outstanding
        if outstanding >= _UNRESPONSIVE:
            self._warn()
        if outstanding > _UNRESPONSIVE and self._appender.pending:
            return  # Kafka stalls; more probes would only lengthen its queue
        headers = probe_record.encode_headers(self._node, self._sequence)
        self._view.sent(self._sequence, self._loop.time())
        for partition in range(self._partitions):
            written = partial(self._written, self._last_offsets.get(partition, -1))
            try:
                self._appender.append(
                    self._topic, None, probe_record.PROBE_KEY.encode(), headers, written, partition
                )
            except BufferError:
                return  # Kafka stalls; the next probe replaces this one

    def _warn(self) -> None:
        if self._log_throttle.allows(self._loop.time()):
            log.warning(
                "the router has not answered a probe for %.0f s: messages wait in Kafka", self.waiting_for
            )

    def _written(self, earlier_offset: int, error: KafkaError | None, message: Message) -> None:
        """Handle a probe's delivery report. Raising here stops the appender, and with it the gateway (I16)."""
        if error is not None:
            if error.code() == KafkaError.INVALID_TIMESTAMP:
                raise KafkaIOError(
                    "Kafka rejects this gateway's records because its clock differs too much from the broker's. "
                    "Synchronize the clocks, for example with NTP."
                )
            log.warning("Kafka rejected a probe: %s", error)
            return
        if message.offset() is None:
            return  # a retry that Kafka recognized as a duplicate
        partition, offset = position_of(message)
        if 0 <= offset <= earlier_offset:
            raise OffsetsRewoundError(
                f"{self._topic} partition {partition} went back from offset {earlier_offset} to {offset}, so new "
                "messages would be dropped as duplicates."
                " See 'When offsets go back' in docs/development/kafka-format.md."
            )
        self._last_offsets[partition] = max(offset, earlier_offset)
        self._view.written(partition, offset)
