"""A connection's subscriptions over its lifetime: resumed, changed, revoked and released."""

import asyncio
from collections.abc import Callable, Container, Iterable
from functools import partial
from itertools import chain

from edge.gateway.connections.connection import Connection
from edge.gateway.connections.registry import ConnectionRegistry
from edge.gateway.connections.session_events import SessionEvents
from edge.gateway.context import EdgeContext
from edge.gateway.link.replies import ask
from edge.gateway.matching.local import LocalSubscriptions
from edge.gateway.matching.move import Move
from edge.gateway.settings.denied_filters import DeniedFilters
from edge.gateway.subscriptions.authorization import unauthorized, withhold_client_topics
from edge.gateway.subscriptions.checker import SubscriptionChecker
from edge.gateway.subscriptions.deduplication import DeduplicationOffsets
from edge.gateway.subscriptions.exclusive import Exclusive
from edge.gateway.subscriptions.floors import SubscriptionFloors
from edge.gateway.subscriptions.history_room import HistoryRoom
from edge.gateway.subscriptions.packet_handler import UNSUBSCRIBE_REFUSED, Answer, PacketHandler
from edge.gateway.subscriptions.queue_barrier import QueueBarrier
from edge.gateway.subscriptions.quota import SubscriptionQuota
from edge.gateway.subscriptions.registry import Registry, is_application_share
from edge.gateway.subscriptions.retained.service import RetainedDelivery
from edge.gateway.subscriptions.share_claims import ShareClaims
from edge.gateway.subscriptions.share_members import ShareMembers
from edge.gateway.subscriptions.transitions import Transitions
from edge.gateway.subscriptions.work_queue import Done, WorkQueues, slices
from edge.gateway.subscriptions.writer import PendingWrites, SubscriptionWriter
from edge.mqtt import packets
from edge.mqtt.events import SubscribeReceived, UnsubscribeReceived
from edge.mqtt.protocol import ProtocolVersion
from edge.mqtt.reason_codes import ReasonCode, code_name
from edge.mqtt.states import State
from sluicemq.contracts.client_activity import SUBSCRIBE
from sluicemq.contracts.link.port import Result
from sluicemq.contracts.link.subscriptions import RemoveLeftovers
from sluicemq.contracts.session_event import Granted, Subscription
from sluicemq.contracts.shared_record import is_group
from sluicemq.contracts.subscription_record import encode_key
from sluicemq.formats.topics import is_exclusive
from sluicemq.telemetry.refusals import PER_CLIENT
from sluicemq.telemetry.stall_watchdog import StallWatchdog

_Apply = Callable[[Iterable[str], PendingWrites], None]
"""Handles one batch of a connection's filters."""


class NodeSubscriptions:
    """Keeps the local subscriptions and their records in Kafka consistent. Calls take effect in order."""

    def __init__(
        self,
        context: EdgeContext,
        local: LocalSubscriptions[Connection],
        offsets: DeduplicationOffsets,
        connections: ConnectionRegistry,
        events: SessionEvents,
        watchdog: StallWatchdog,
        retained: RetainedDelivery,
        barrier: QueueBarrier,
    ) -> None:
        config = context.config
        link = context.link
        self._link = link
        self._watchdog = watchdog
        self._refusals = context.counters.refusals
        self._queues = WorkQueues()
        self.quota = SubscriptionQuota(config, local, context.counters)
        self._registry = registry = Registry(local, offsets, ShareMembers(link), retained, self.quota)
        self._writer = writer = SubscriptionWriter(config.node, link, events)
        self._exclusive = Exclusive(
            link, registry, writer, self._revoke, is_enabled=config.exclusive_subscriptions
        )
        self.share_claims = ShareClaims(link, registry, writer)
        denied = DeniedFilters(config.denied_filters, config.denied_reason)
        self._floors = SubscriptionFloors(link, offsets)
        self._barrier = barrier
        self._room = HistoryRoom(registry, context.counters)
        self._transitions = Transitions(registry, writer, self._floors, barrier, self._room)
        self._packets = PacketHandler(
            self._queues,
            registry,
            writer,
            self._exclusive,
            self.share_claims,
            denied,
            self._floors,
            self._transitions,
            self._room,
            context.counters,
        )
        self._checker = SubscriptionChecker(link, connections, local, self._renew)

    async def remove_leftovers(self) -> None:
        """Discard the messages and clean-session subscriptions of earlier incarnations. Await it before listening."""
        await asyncio.gather(ask(self._link, RemoveLeftovers()), self._floors.load())

    def holds_any(self, connection: Connection) -> bool:
        """Whether a connection has a subscription."""
        return bool(self._registry.local.view(connection))

    def subscribe(
        self, connection: Connection, event: SubscribeReceived, answer: Answer | None = None
    ) -> None:
        """Add subscriptions, and send SUBACK when they are durable.

        With an `answer`, the request is an administrator's: it gets the reason codes.
        """

        def confirm(reasons: list[int]) -> None:
            if not connection.is_fenced:
                connection.core.confirm_subscribe(event.packet.packet_id, reasons)
                connection.changed()

        self._packets.subscribe(
            connection, event.packet, answer or confirm, by_administrator=answer is not None
        )

    def auto_subscribe(self, connection: Connection, subscriptions: Iterable[packets.Subscription]) -> None:
        """Add automatic subscriptions, which get no SUBACK."""
        packet = packets.Subscribe(0, tuple(subscriptions))
        self._packets.subscribe(connection, packet, None, by_administrator=False)

    def unsubscribe(
        self, connection: Connection, event: UnsubscribeReceived, answer: Answer | None = None
    ) -> None:
        """Remove subscriptions, and send UNSUBACK, or call `answer`, when their tombstones are durable."""

        def confirm(reasons: list[int]) -> None:
            if connection.is_fenced:
                return
            if UNSUBSCRIBE_REFUSED in reasons and connection.core.version is not ProtocolVersion.V5:
                connection.disconnect_soon(ReasonCode.QUOTA_EXCEEDED)  # its UNSUBACK could only mean success
            else:
                connection.core.confirm_unsubscribe(event.packet.packet_id, reasons)
                connection.changed()

        filters = event.packet.filters
        if connection.mount is not None and answer is None:  # an administrator uses the cluster's names
            filters = tuple(map(connection.mount.filter, filters))
        self._packets.unsubscribe(connection, filters, answer or confirm)

    def drop_unauthorized(self, connection: Connection, done: Done = lambda: None) -> None:
        """End the subscriptions that a client's rules no longer allow, without notifying it."""

        def revoke(filters: Iterable[str], writes: PendingWrites) -> None:
            denied = unauthorized(connection, filters)
            for filter in list(denied)[-PER_CLIENT:]:  # for its page, and for `sluicemq explain`
                self._refusals.add(connection.client_id, SUBSCRIBE, filter, code_name(denied[filter]))
            self._packets.revoke(connection, denied, writes)

        if connection.permissions is None and connection.core.may_receive is None:
            done()
        else:
            self._queues.then(connection, self._room.hurry(connection))
            self._for_held_filters(connection, revoke, done)

    def resume(self, connection: Connection, granted: Granted, done: Done) -> None:
        """Restore a session's subscriptions; calls back once all later publishes are routed to this gateway."""
        # A record names the gateway that gets QoS 0, or every QoS if the session now ends with its connection.
        # Comparing it would only add a round trip if it is expected to differ.
        is_rerouted = granted.moved or connection.handle is None or not connection.handle.is_persistent
        stored = {subscription.filter: subscription for subscription in granted.subscriptions}
        changes = () if granted.history is None else granted.history.changes
        earlier = (subscription.filter for change in changes for subscription in change.before)
        withhold_client_topics(connection, chain(stored, earlier))

        def restore(filters: Iterable[str], writes: PendingWrites) -> None:
            unchanged = []
            for filter in filters:
                self._registry.add(connection, stored[filter])
                if is_exclusive(filter):
                    self._exclusive.claim_again(connection, filter)
                elif is_rerouted or is_group(filter):  # a share group's member is marked online
                    self._rewrite(connection, stored[filter], writes)
                else:
                    unchanged.append(stored[filter])
            if unchanged and connection.core.state is not State.CLOSED:
                self._compare(connection, unchanged, writes)

        pending = PendingWrites(partial(self._writer.when_written, connection.client_id, done))
        if granted.moved and stored and connection.is_persistent:
            self._note_move(connection, pending.add())
        self._in_batches(connection, list(stored), restore, pending.add())
        self._transitions.resume(connection, pending.add())
        self.drop_unauthorized(connection, pending.done)

    def leave(self, connection: Connection, is_persistent: bool, done: Done) -> None:
        """Release a closed connection's subscriptions, and delete them unless the session persists.

        Calls back when all its records are durable, so that none can follow those of the client's next connection.
        """
        groups: list[str] = []

        def release(filters: Iterable[str], writes: PendingWrites) -> None:
            for filter in filters:
                if (held := self._registry.get(connection, filter)) is None:
                    continue
                self._registry.remove(connection, filter)
                if not is_persistent:
                    self._writer.delete(connection, filter, writes.expect())
                elif is_group(filter):
                    groups.append(filter)
                    if not is_application_share(connection, filter):
                        self._writer.put(connection, held.stored(filter), writes.expect(), online=False)

        def written() -> None:
            self._writer.report_groups(connection, groups)
            self._registry.shares.when_left(connection.client_id, done)

        self._registry.retained.left(connection)
        self._queues.abandon_acknowledgements(connection)
        self._queues.then(connection, partial(self.quota.forget, connection))
        self._queues.then(connection, partial(self._transitions.leave, connection))
        self._queues.then(connection, partial(self._room.leave, connection))
        self._for_held_filters(
            connection, release, partial(self._writer.when_written, connection.client_id, written)
        )

    def stop(self) -> None:
        """Drop unfinished changes."""
        self._queues.stop()
        self._barrier.stop()
        self._exclusive.stop()
        self._checker.stop()

    def _note_move(self, connection: Connection, done: Done) -> None:
        """Its query travels together with the subscriptions' records, so it adds no round trip."""
        move = connection.move = Move()

        def refreshed() -> None:
            move.floors = self._registry.offsets.floors()
            done()

        self._floors.ask(refreshed)

    def _compare(self, connection: Connection, restored: list[Subscription], writes: PendingWrites) -> None:
        """Confirm the subscriptions that the log has, and rewrite the others."""
        by_key = {
            encode_key(connection.client_id, subscription.filter): subscription for subscription in restored
        }
        finished = writes.add()

        def compared(differing: Container[bytes]) -> None:
            self._watchdog.check()
            # The session may have moved with a connection that was given up before it had rewritten the records.
            if connection.move is None and any(key in differing for key in by_key):
                self._note_move(connection, writes.add())
            for key, subscription in by_key.items():
                if key not in differing:
                    self._registry.confirm(connection, subscription)
                elif self._registry.is_pending(connection, subscription) and not connection.is_fenced:
                    self._rewrite(connection, subscription, writes)
            finished()

        self._checker.compare(
            {key: self._writer.checksum(connection, subscription) for key, subscription in by_key.items()},
            compared,
        )

    def _rewrite(self, connection: Connection, restored: Subscription, writes: PendingWrites) -> None:
        def written(result: Result) -> None:
            if result.error is None:
                self._registry.confirm(connection, restored)

        self._writer.put(connection, restored, writes.expect(written))

    def _renew(self, connection: Connection, filter: str) -> None:
        self._watchdog.check()  # after a stall of this node, the log is right
        if connection.is_fenced or (held := self._registry.get(connection, filter)) is None:
            return
        self._registry.contradict(connection, filter)
        if is_exclusive(filter):
            self._exclusive.claim_again(connection, filter)
        else:
            self._writer.put(connection, held.stored(filter))

    def _revoke(self, connection: Connection, filter: str) -> None:
        self._queues.then(connection, self._room.hurry(connection))
        self._in_batches(connection, [filter], partial(self._packets.revoke, connection), lambda: None)

    def _for_held_filters(self, connection: Connection, apply: _Apply, done: Done) -> None:
        """`_in_batches` for the filters that a connection holds after its queued changes."""
        held = partial(self._registry.local.filters, connection)
        self._queues.then(connection, lambda: self._in_batches(connection, held(), apply, done))

    def _in_batches(self, connection: Connection, filters: list[str], apply: _Apply, done: Done) -> None:
        """Queue work on any number of filters; calls back when all that it wrote is durable."""
        batches = PendingWrites(done)

        def handle(_: Connection, steps: list[list[str]], acknowledged: Done) -> None:
            finished = batches.add()

            def written() -> None:
                acknowledged()
                finished()

            writes = PendingWrites(written)
            apply(chain.from_iterable(steps), writes)
            writes.done()

        for span in slices(filters):
            self._queues.put(connection, handle, filters[span], filters[span])
        self._queues.then(connection, batches.done)
