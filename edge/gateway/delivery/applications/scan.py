"""Reads the rest of an APPLICATION's topic after its connection has ended, for the messages of share groups."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator
from contextlib import suppress

from typing_extensions import override

from contracts import persisted_record
from contracts.persisted_record import Message
from contracts.shared_record import is_group
from edge.gateway.delivery.applications.reader import RecordHandler
from edge.gateway.delivery.applications.readers import Readers
from kafkaio import Message as KafkaMessage
from kafkaio.batches import offset_of
from kafkaio.records import record_headers
from sluicemq.formats.errors import RecordError


class ShareScan(RecordHandler):
    """One pass over a range of offsets."""

    def __init__(self, readers: Readers, topic: str, client_id: str, offsets: range) -> None:
        self._readers, self._topic, self._key = readers, topic, persisted_record.encode_key(client_id)
        self._position, self._end = offsets.start, offsets.stop
        self._found: list[Message] = []
        self._changed = asyncio.Event()

    async def batches(self) -> AsyncGenerator[list[Message], None]:
        """The messages of share groups, oldest first. Reading pauses while the caller handles some."""
        self._readers.begin(self._topic, self._position, self)
        try:
            while self._found or self._position < self._end:
                await self._changed.wait()
                self._changed.clear()
                found, self._found = self._found, []
                if must_pause := bool(found) and self._position < self._end:
                    self._readers.hold(self._topic, True)
                yield found
                if must_pause:
                    self._readers.hold(self._topic, False)
        finally:
            self._readers.end(self._topic)

    @override
    def take(self, record: KafkaMessage) -> None:
        offset = offset_of(record)
        self._position = offset + 1
        with suppress(RecordError):  # the next connection's feed reports it
            found = persisted_record.decode(offset, self._key, record.value(), record_headers(record))
            if isinstance(found, Message) and is_group(found.filter):
                self._found.append(found)

    @override
    def pump(self) -> None:
        self._changed.set()

    @override
    def reached(self, end: int) -> None:
        self._position = max(self._position, end)
