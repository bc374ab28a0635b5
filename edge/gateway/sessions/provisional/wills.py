"""The wills of connections that the cluster does not know. Each will is either here or with a session owner (I8)."""

import asyncio
from dataclasses import replace

import msgspec

from edge.gateway.spool.spool import Spool
from sluicemq.contracts import publish_record
from sluicemq.contracts.link.port import InboundMessage, Result
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.contracts.will_record import Will

_PREFIX = "will/"
_LIMIT = 64 << 20  # bytes of the wills of closed connections, which no socket limit bounds
_OVERHEAD = 1_024  # approximate memory of one, besides its content


class HeldWills:
    """Keeps each will as a note, which the spool replaces with the message in one commit."""

    def __init__(self, spool: Spool) -> None:
        """The wills that an earlier process held become due."""
        self._spool = spool
        self._loop = asyncio.get_running_loop()
        self._wills = {
            key.removeprefix(_PREFIX): msgspec.msgpack.decode(value, type=Will)
            for key, value in spool.notes.items()
            if key.startswith(_PREFIX)
        }
        self._timers: dict[str, asyncio.TimerHandle] = {}
        self._due_bytes = 0
        for client_id, will in list(self._wills.items()):
            self.trigger(client_id, will.delay)

    @property
    def is_full(self) -> bool:
        """Whether too many wait for their delay, or for room in the spool."""
        return self._due_bytes > _LIMIT

    def hold(self, client_id: str, will: Will | None, expiry: int) -> None:
        """Keep an open connection's will. The session's expiry limits its delay."""
        if will is not None:
            will = self._wills[client_id] = replace(will, delay=min(will.delay, expiry))
            self._spool.note(_PREFIX + client_id, msgspec.msgpack.encode(will))

    def drop(self, client_id: str) -> None:
        """Forget a client's will."""
        if (will := self._wills.pop(client_id, None)) is not None:
            self._spool.note(_PREFIX + client_id, None)
            if (timer := self._timers.pop(client_id, None)) is not None:
                timer.cancel()
                self._due_bytes -= will.size + _OVERHEAD

    def trigger(self, client_id: str, expiry: int) -> None:
        """Publish a client's will when its delay or its session ends."""
        if (will := self._wills.get(client_id)) is None:
            return
        if delay := min(will.delay, expiry):
            self._timers[client_id] = self._loop.call_later(delay, self.trigger, client_id, 0)
            self._due_bytes += will.size + _OVERHEAD
        else:
            self.publish(will)
            self.drop(client_id)

    def reconnected(self, client_id: str, *, clean_start: bool) -> None:
        """A new connection cancels a delayed will [MQTT-3.1.3-9], unless it ends the session."""
        if clean_start:
            self.trigger(client_id, 0)
        else:
            self.drop(client_id)

    def publish(self, will: Will) -> None:
        """Spool a will now."""
        self._due_bytes += will.size + _OVERHEAD
        self._spool.publish(_WillMessage(will, self))

    def spooled(self, will: Will) -> None:
        """A will has left memory."""
        self._due_bytes -= will.size + _OVERHEAD

    def stop(self) -> None:
        """Leave the delayed wills to the next process."""
        for timer in self._timers.values():
            timer.cancel()


class _WillMessage(InboundMessage):
    def __init__(self, will: Will, owner: HeldWills) -> None:
        record = publish_record.decode(will.topic.encode(), will.payload, will.headers)
        if record.properties.message_expiry is not None:
            record = replace(record, properties=replace(record.properties, published_at_ms=epoch_ms()))
        headers = publish_record.encode_headers(record)
        super().__init__(will.topic, will.payload, record.qos, record.retain, headers, record.client_id)
        self._will = will
        self._owner = owner

    def settle(self, result: Result) -> None:  # noqa: ARG002 - nobody waits for it
        self._owner.spooled(self._will)
