"""Decides which publishes are spooled, and when they are acknowledged."""

import asyncio
import json
import logging
import math
import time
from collections import deque
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from edge.gateway.spool.backlog import SpoolBacklog
from edge.gateway.spool.database import SpoolDatabase
from edge.gateway.spool.exchanges import SpooledExchanges
from edge.gateway.spool.writer import DURABLE, SpoolWriter
from sluicemq.contracts.link.port import Done, InboundMessage, Result
from sluicemq.contracts.state_record import SpoolState
from sluicemq.formats.system_topics import BROKERS
from sluicemq.formats.topics import DELAYED_PREFIX
from sluicemq.telemetry.counters import Counters
from sluicemq.telemetry.health import Failure
from sluicemq.telemetry.node.indicators import Indicators

log = logging.getLogger(__name__)

_BEHIND = 5.0
"""Seconds that the oldest message may wait. If none is forwarded for so long, the edge is cut off."""
_RECHECK = 0.25  # seconds between checks of that, while a retained message waits
_CLOCKS = "clocks"  # the note that holds `SpoolBacklog.checked`
_CHECKED_STREAMS = 32


class Spool:
    """One for each process; it needs no Kafka. Create it in the event loop."""

    def __init__(
        self,
        directory: Path,
        node: str,
        max_bytes: int,
        keeps_qos2: bool = False,
        on_fatal: Callable[[Exception], None] | None = None,
    ) -> None:
        """Open the spool; raises `SpoolError`.

        Args:
            directory: Created if it is missing.
            node: The edge's id, to which the spool is bound.
            max_bytes: The limit on the stored messages.
            keeps_qos2: Whether to spool the QoS 2 of persistent sessions, because they use no other node.
            on_fatal: Called if the spool turns out to be damaged.
        """
        with ExitStack() as on_error:
            database = SpoolDatabase(directory, node)
            on_error.callback(database.close)
            self.notes = database.notes()
            self.backlog = SpoolBacklog(database, json.loads(self.notes.get(_CLOCKS, b"{}")))
            on_error.pop_all()
        self.on_fatal = on_fatal or (lambda error: log.error("The spool has stopped", exc_info=error))
        self.is_draining = False
        """Whether an incarnation forwards the messages."""
        self.has_delay_room = self.has_retained_room = True
        """Whether the cluster's quotas had room for such messages at the last commit."""
        self._max_bytes = max_bytes
        self._keeps_qos2 = keeps_qos2
        self._writer = SpoolWriter(self.backlog, max_bytes, self.on_fatal)
        self.exchanges = SpooledExchanges(self._writer, self.notes)
        self._retained: deque[tuple[int, InboundMessage]] = deque()
        self._timer: asyncio.TimerHandle | None = None
        self._advanced = asyncio.Event()
        self._advanced_at = -math.inf
        log.info("The spool %s holds %d messages", database.path, self.backlog.messages)

    @property
    def last(self) -> int:
        """The sequence number of the newest message, durable or not."""
        return self._writer.last

    @property
    def is_behind(self) -> bool:
        """Whether a new message would take long to reach the cluster."""
        return not self.is_draining or self.backlog.age > _BEHIND

    @property
    def _is_cut_off(self) -> bool:
        """Whether the messages are not on their way to the cluster, however slowly."""
        return not self.is_draining or min(self.backlog.age, time.monotonic() - self._advanced_at) > _BEHIND

    @property
    def indicators(self) -> Indicators:
        """The spool's metrics, status and readiness check."""
        backlog = self.backlog
        writer = self._writer
        return Indicators(
            Counters(),
            components={"spool": lambda: Failure(reason) if (reason := writer.obstacle) else None},
            gauges={
                "spool_messages": lambda: backlog.messages,
                "spool_bytes": lambda: backlog.size_bytes,
                "spool_limit_bytes": lambda: self._max_bytes,
                "spool_oldest_age_seconds": lambda: backlog.age,
            },
            status={
                "spool": lambda: SpoolState(
                    backlog.messages, backlog.size_bytes, self._max_bytes, backlog.age
                )
            },
        )

    def accepts(self, message: InboundMessage) -> bool:
        """False for a message that needs the cluster's answer, and for the edge's own statistics."""
        if message.exchange and not self._keeps_qos2:
            # If PUBREC is lost and the client resends to another node, only the cluster can detect the duplicate (I5).
            return False
        if message.topic.startswith(DELAYED_PREFIX):
            return self.has_delay_room
        if message.retain and message.qos and not self.has_retained_room:
            return False
        return not message.topic.startswith(BROKERS)

    def publish(self, message: InboundMessage) -> None:
        """Settle a message after fsync (I1). A retained one also waits for the cluster (I9), unless that is cut off."""
        waits = message.retain and message.qos
        self._writer.add(message, partial(self._hold, self.last + 1, message) if waits else message.settle)
        if message.exchange:
            self.exchanges.begin(message.client_id, message.exchange)

    def note(self, key: str, value: bytes | None, done: Done | None = None) -> None:
        """Set or delete one of the `notes`. It becomes durable together with the message published just before."""
        if value is None:
            self.notes.pop(key, None)
        else:
            self.notes[key] = value
        self._writer.note(key, value, done)

    def clock_checked(self) -> None:
        """The edge has learnt the cluster's time. Store it, so that a later process dates these messages by it."""
        backlog = self.backlog
        backlog.checked[backlog.stream] = backlog.clock.booted_at_ms()
        self.note(_CLOCKS, json.dumps(dict(list(backlog.checked.items())[-_CHECKED_STREAMS:])).encode())

    def advanced(self) -> None:
        """Called when forwarded batches have been removed from the backlog."""
        self._writer.delete_forwarded()
        self._advanced.set()
        self._advanced_at = time.monotonic()
        self._release_retained()

    async def forwarded(self) -> None:
        """Wait until the cluster has everything that has been published so far."""
        last = self.last
        while self.backlog.forwarded < last:
            self._advanced.clear()
            await self._advanced.wait()

    async def close(self) -> None:
        """Write what is pending if it fits, and release the file."""
        await self._writer.close()
        if self._timer is not None:
            self._timer.cancel()
        await self.backlog.close()

    def _hold(self, sequence: int, message: InboundMessage, _: Result) -> None:
        self._retained.append((sequence, message))
        self._release_retained()

    def _release_retained(self) -> None:
        retained = self._retained
        is_cut_off = self._is_cut_off
        while retained and (is_cut_off or retained[0][0] <= self.backlog.forwarded):
            retained.popleft()[1].settle(DURABLE)
        if retained and self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(_RECHECK, self._recheck)

    def _recheck(self) -> None:
        self._timer = None
        self._release_retained()
