"""Starts and ends delivery from the persisted log: to persistent DEVICEs, and to clean members of share groups."""

import asyncio
from collections.abc import Callable, Collection, Sequence
from functools import partial
from itertools import count

from edge.gateway.connections.connection import Connection
from edge.gateway.connections.session_events import SessionEvents
from edge.gateway.context import EdgeContext
from edge.gateway.delivery.devices.acknowledgements import Acknowledgements
from edge.gateway.delivery.devices.buffer import Buffer
from edge.gateway.delivery.devices.feed import Feed
from edge.gateway.delivery.devices.streams import Streams
from edge.gateway.delivery.devices.turns import Turns
from edge.gateway.delivery.feeds import Feeds
from edge.gateway.delivery.read_ahead import DeliveryMemory, read_ahead_limits
from edge.gateway.link.replies import ask
from edge.gateway.matching.local import LocalSubscriptions
from edge.mqtt.states import State
from sluicemq.contracts.link.forwarding import GetQueueStart
from sluicemq.contracts.persisted_record import Message
from sluicemq.contracts.shared_record import member_queue

_CONFIRMATION_TIMEOUT = 2.0  # seconds; without a forwarder, a client still gets its CONNACK


class Devices(Feeds[Feed]):
    """For each connection, call `open`, then `attach` just before CONNACK, and `detach` at its end."""

    def __init__(
        self,
        context: EdgeContext,
        local: LocalSubscriptions[Connection],
        streams: Streams,
        events: SessionEvents,
        memory: DeliveryMemory,
    ) -> None:
        super().__init__(context, local, events, memory)
        self._context = context
        self._streams = streams
        self._topic = context.config.topics.persisted
        self._limits = read_ahead_limits(context.config.max_queued, context.config.max_queued_bytes)
        self._acknowledgements = Acknowledgements(context.link, context.config.batch_delay)
        self._turns = Turns(self.pump)
        self._attachments = count()
        self._buffers: dict[Connection, Buffer] = {}
        self._waiting: dict[Connection, tuple[Callable[[], None], asyncio.TimerHandle]] = {}

    def open(self, connection: Connection, sent_at_qos_2: tuple[int, ...] | None = ()) -> None:
        """Request the messages of a client that has been granted its session. See `Buffer` for the offsets."""
        buffer = self._new_buffer(connection, connection.client_id, sent_at_qos_2)
        self._streams.attach(buffer, partial(self._changed, connection))

    async def open_clean(self, connection: Connection) -> None:
        """In place of `open` and `attach`, give a clean session a queue for share groups, unless it has one."""
        handle = connection.handle
        # A spooling edge can start before it knows whether the cluster has a store.
        if handle is None or handle.clean_queue is not None or not self._context.has_store:
            return
        key = member_queue(handle.id)
        start = await ask(self._link, GetQueueStart(key))
        if connection.core.state is not State.CLOSED:
            handle.clean_queue = key
            buffer = self._new_buffer(connection, key, ())
            buffer.begin_empty(start.offset)
            self._streams.attach(buffer, partial(self._changed, connection))
            self.attach(connection)

    def _new_buffer(self, connection: Connection, key: str, sent_at_qos_2: tuple[int, ...] | None) -> Buffer:
        window = connection.core.limits.maximum_in_flight
        buffer = self._buffers[connection] = Buffer(
            key,
            next(self._attachments),
            *self._limits,
            window,
            self._memory.read_ahead,
            partial(self._evicted, connection),
            sent_at_qos_2,
            has_connack=connection.handle is not None and connection.handle.is_provisional,
        )
        return buffer

    def when_confirmed(self, connection: Connection, ready: Callable[[], None]) -> None:
        """Call back after the forwarder's first page, or a timeout."""
        if self._buffers[connection].position is not None:
            ready()
        else:
            self._waiting[connection] = (
                ready,
                self._loop.call_later(
                    self._round_trip.limit(_CONFIRMATION_TIMEOUT, 8), self._changed, connection
                ),
            )

    def attach(self, connection: Connection, sent: Collection[int] | None = ()) -> None:
        """Start delivering. `sent` has the offsets that earlier connections sent, or is None if they are unknown."""
        buffer = self._buffers[connection]
        requeuing = self._requeuing(connection, partial(self._declined, connection, buffer))
        sender = self._sender(connection, self._topic)
        feed = Feed(sender, buffer, self._acknowledgements, self._streams.replenish, sent, requeuing)
        self._feeds[connection] = feed
        connection.feed = feed
        handle = connection.handle
        if (
            handle is not None
            and handle.session_present
            and not (handle.is_provisional and buffer.position is None)
        ):
            connection.send_first(feed.progress)
        self._loop.call_soon(self.pump, connection)  # after CONNACK

    def detach(self, connection: Connection, settled: Callable[[], None]) -> list[int] | None:
        """Stop delivering, and call back when all acknowledgements are durable. Returns `Feed.unacknowledged`."""
        if waiting := self._waiting.pop(connection, None):
            waiting[1].cancel()
        if buffer := self._buffers.pop(connection, None):
            self._streams.detach(buffer)
            if connection.handle is not None and connection.handle.clean_queue is not None:
                connection.handle.queue_floor = min(buffer.sizes, default=buffer.complete)
        feed = self._remove(connection)
        if feed is not None and connection.handle is not None:
            connection.handle.is_sent_partial = feed.is_sent_partial
        self._acknowledgements.when_settled(connection.client_id, settled)
        sent = feed.unacknowledged() if feed else None
        if buffer:
            buffer.ahead.close()
        return sent

    def _evicted(self, connection: Connection) -> None:
        self._streams.reattach(self._buffers[connection], next(self._attachments))

    def _declined(self, connection: Connection, buffer: Buffer, messages: Sequence[Message]) -> None:
        for message in messages:
            buffer.decline(message.offset)
        self.pump(connection)

    def _changed(self, connection: Connection) -> None:
        if feed := self._feeds.get(connection):
            unsent = self._buffers[connection].unsent
            if unsent and unsent[-1].is_listed and not connection.has_initial_messages:
                self._turns.add(connection)
            else:
                feed.pump()
        elif waiting := self._waiting.pop(connection, None):
            ready, timer = waiting
            timer.cancel()
            ready()
