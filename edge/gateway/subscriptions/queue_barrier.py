"""Waits until a persistent client has been sent all that is published by now.

An empty buffer does not show that, because the router or the forwarder may be behind.
"""

import asyncio
from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from edge.gateway.connections.connection import Connection
from edge.gateway.link.replies import ask
from edge.gateway.subscriptions.deduplication import DeduplicationOffsets
from sluicemq.contracts.link.port import Link
from sluicemq.contracts.link.queue_ends import AwaitQueues
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.persisted_record import encode_key
from sluicemq.contracts.session_event import APPLICATION
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io.retried_batches import RetriedBatches

_CHECK_SECONDS = 1.0
_MOST_APPLICATIONS = 15  # in one query; so many of the longest client ids fit into its record


class _Waiter(NamedTuple):
    connection: Connection
    passed: Callable[[], None]
    needs_acknowledgements: bool


class QueueBarrier:
    """A node has one open query for its DEVICEs, and one for its APPLICATIONs. An ended connection gets no call."""

    def __init__(self, link: Link, offsets: DeduplicationOffsets, request_probe: Callable[[], None]) -> None:
        self._link = link
        self._offsets = offsets
        self._request_probe = request_probe
        self._loop = asyncio.get_running_loop()
        batches = partial(
            RetriedBatches[_Waiter],
            self._ask,
            lambda waiter: waiter.connection.feed is not None,
            (KafkaNotReadyError,),
            "the ends of %d queues",
        )
        self._devices = batches()
        self._applications = batches(_MOST_APPLICATIONS)

    def when_sent(self, connection: Connection, passed: Callable[[], None]) -> None:
        """Call back once the client's queue has sent or dropped those messages."""
        self._enter(_Waiter(connection, passed, needs_acknowledgements=False))

    def when_finished(self, connection: Connection, passed: Callable[[], None]) -> None:
        """Call back once the client has also acknowledged them, and the downlink has brought its share."""
        self._enter(_Waiter(connection, passed, needs_acknowledgements=True))

    def stop(self) -> None:
        """Abandon the open queries."""
        self._devices.stop()
        self._applications.stop()

    def _enter(self, waiter: _Waiter) -> None:
        (self._applications if _is_application(waiter.connection) else self._devices).add(waiter)

    async def _ask(self, waiters: list[_Waiter]) -> None:
        applications = [
            waiter.connection.client_id for waiter in waiters if _is_application(waiter.connection)
        ]
        ends = await ask(self._link, AwaitQueues(tuple(applications)))
        if not ends.queues:
            raise KafkaNotReadyError("Kafka does not answer the coordinator")
        for index, waiter in enumerate(waiters):
            key = encode_key(waiter.connection.client_id)
            end = ends.queues[index if applications else partition_of(key, len(ends.queues))]
            self._check(waiter, end, ends.publishes)

    def _check(self, waiter: _Waiter, end: int, publishes: tuple[int, ...]) -> None:
        connection = waiter.connection
        if connection.feed is None:
            return
        has_passed = connection.feed.has_sent(end)
        if not has_passed:
            connection.feed.refresh()
        elif waiter.needs_acknowledgements:
            has_passed = _has_acknowledged(connection, end) and self._has_downlink_passed(publishes)
        if has_passed:
            waiter.passed()
        else:
            self._loop.call_later(_CHECK_SECONDS, self._check, waiter, end, publishes)

    def _has_downlink_passed(self, publishes: tuple[int, ...]) -> bool:
        if self._offsets.has_routed(publishes):
            return True
        self._request_probe()
        return False


def _is_application(connection: Connection) -> bool:
    return connection.handle is not None and connection.handle.client_type == APPLICATION


def _has_acknowledged(connection: Connection, end: int) -> bool:
    offsets = (delivery.message.tag for delivery in connection.core.session.outbound.unfinished())
    return not any(isinstance(offset, int) and offset < end for offset in offsets)
