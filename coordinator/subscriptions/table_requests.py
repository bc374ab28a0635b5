"""Asks the router for a new table ahead of time, because pending routes are filling a header (ADR 2)."""

import asyncio
import logging
import time

from coordinator.subscriptions.pending_routes import PendingRoutes
from sluicemq.contracts import typed_json
from sluicemq.contracts.router_record import REMOVALS, TABLE_REQUEST_KEY, TableRequest
from sluicemq.kafka_io import Kafka, KafkaException
from sluicemq.kafka_io.writing import Writer
from sluicemq.telemetry.background import watched
from sluicemq.telemetry.log_throttle import LogThrottle

log = logging.getLogger(__name__)

_PAUSE_SECONDS = 2.0  # as often as the router looks
_LOG_SECONDS = 60.0


class TableRequests:
    """It has its own producer, so that a missing or forbidden topic holds up no other record."""

    def __init__(self, kafka: Kafka, topic: str, pending: PendingRoutes) -> None:
        self._writer = Writer(kafka)
        self._topic = topic
        self._pending = pending
        self._writing: asyncio.Task[None] | None = None
        self._log_throttle = LogThrottle(_LOG_SECONDS)

    def request(self) -> None:
        """Call it for as long as the need lasts: another coordinator's request replaces this one."""
        if self._writing is None or self._writing.done():
            self._writing = watched(asyncio.create_task(self._write()))

    def stop(self) -> None:
        """Drop a request that is not written yet."""
        if self._writing is not None:
            self._writing.cancel()
        self._writer.close()

    async def _write(self) -> None:
        # Any newer table will do, so one rollover serves all coordinators, also before they have heard of it.
        value = typed_json.dump(TableRequest(self._pending.next_versions()))
        try:
            await asyncio.to_thread(
                self._writer.write, self._topic, TABLE_REQUEST_KEY, value, partition=REMOVALS
            )
        except KafkaException as error:
            if self._log_throttle.allows(time.monotonic()):
                log.warning(
                    "Cannot write to %s, so many new subscribers of a filter wait for the router's next rollover: %s",
                    self._topic,
                    error.args[0].str(),
                )
        await asyncio.sleep(_PAUSE_SECONDS)
