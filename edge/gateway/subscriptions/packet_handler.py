"""Applies SUBSCRIBE and UNSUBSCRIBE, and acknowledges them in the order received.

A filter is delivered locally as soon as it is applied, and acknowledged only once Kafka has its record: from then on
every publish barrier sees it (I2). A packet that exceeds a batch is acknowledged with its last part, so the retained
messages of earlier parts precede the SUBACK, as section 3.8.4 permits.

Repeating a confirmed subscription (`Registry`) writes nothing. It is still authorized, gets its retained messages, and
is acknowledged in its turn.
"""

import asyncio
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import partial

from edge.gateway.connections.connection import Connection
from edge.gateway.matching.local import Subscription
from edge.gateway.settings.denied_filters import DeniedFilters
from edge.gateway.subscriptions.authorization import (
    is_of_the_cluster,
    refusal_reason,
    unauthorized,
    withhold_client_topics,
)
from edge.gateway.subscriptions.change_effects import Versions, held_versions
from edge.gateway.subscriptions.crowds import crowd_joined
from edge.gateway.subscriptions.exclusive import Exclusive, unwrapped
from edge.gateway.subscriptions.floors import SubscriptionFloors
from edge.gateway.subscriptions.history_room import HistoryRoom
from edge.gateway.subscriptions.registry import Registry
from edge.gateway.subscriptions.retained.service import PendingPacket
from edge.gateway.subscriptions.share_claims import ShareClaims
from edge.gateway.subscriptions.transitions import Transitions
from edge.gateway.subscriptions.work_queue import Blocking, Done, Handler, WorkQueues, slices
from edge.gateway.subscriptions.writer import PendingWrites, SubscriptionWriter, kind_of
from edge.mqtt import packets
from edge.mqtt.reason_codes import FAILURE, ReasonCode
from edge.mqtt.states import State
from sluicemq.contracts import session_event
from sluicemq.contracts.client_activity import SUBSCRIBE
from sluicemq.contracts.link.port import Result
from sluicemq.contracts.session_subscriptions import ended_together
from sluicemq.contracts.shared_record import is_group
from sluicemq.contracts.subscription_record import DEVICE_KIND
from sluicemq.formats.mount_points import MountPoint, is_too_long
from sluicemq.formats.topics import is_exclusive, parse_exclusive
from sluicemq.telemetry.counters import Counters
from sluicemq.telemetry.refusals import PER_CLIENT

Answer = Callable[[list[int]], None]
"""Receives a packet's reason codes."""
UNSUBSCRIBE_REFUSED = ReasonCode.IMPLEMENTATION_SPECIFIC_ERROR
"""An UNSUBACK has no code for an exceeded quota."""


@dataclass(slots=True)
class _Request:
    """One packet."""

    filters: Sequence[str]
    reasons: list[int]
    answer: Answer
    subscriptions: Sequence[packets.Subscription] = ()
    identifier: int | None = None
    by_administrator: bool = False
    floors_known: asyncio.Event | None = None
    gets_suback: bool = False


@dataclass(slots=True)
class _Part:
    """The filters of a packet that are applied together."""

    request: _Request
    span: slice

    def accepted(self) -> list[tuple[int, str]]:
        """Position in the packet and filter, for those that are not rejected."""
        reasons = self.request.reasons
        numbered = enumerate(self.request.filters[self.span], self.span.start)
        return [(position, filter) for position, filter in numbered if reasons[position] < FAILURE]

    def reject(self, reasons: Mapping[str, int]) -> None:
        for position, filter in self.accepted() if reasons else ():
            if filter in reasons:
                self.request.reasons[position] = reasons[filter]

    def fail(self) -> None:
        self.reject(dict.fromkeys(self.request.filters[self.span], ReasonCode.UNSPECIFIED_ERROR))


class PacketHandler:
    """Handles the packets of all connections, through their work queues."""

    def __init__(
        self,
        queues: WorkQueues,
        registry: Registry,
        writer: SubscriptionWriter,
        exclusive: Exclusive,
        share_claims: ShareClaims,
        denied: DeniedFilters,
        floors: SubscriptionFloors,
        transitions: Transitions,
        room: HistoryRoom,
        counters: Counters,
    ) -> None:
        self._counters = counters
        self._queues = queues
        self._registry = registry
        self._retained = registry.retained
        self._writer = writer
        self._crowds = writer.crowds
        self._exclusive = exclusive
        self._share_claims = share_claims
        self._denied = denied
        self._floors = floors
        self._transitions = transitions
        self._room = room

    def subscribe(
        self,
        connection: Connection,
        packet: packets.Subscribe,
        answer: Answer | None,
        *,
        by_administrator: bool,
    ) -> None:
        """Queue a SUBSCRIBE. Denied filters and quotas do not apply to an administrator, but the client's rules do.

        Without an `answer` the client's next publishes do not wait for it, so it does not wait for floors either.
        """
        highest = connection.core.limits.maximum_qos  # [MQTT-3.2.2-10]
        wanted = [
            asked if asked.qos <= highest else replace(asked, qos=highest) for asked in packet.subscriptions
        ]
        if (mount := connection.mount) is not None and not by_administrator:
            wanted = [replace(own, filter=mount.filter(own.filter)) for own in wanted]
        filters = [subscription.filter for subscription in wanted]
        identifier = next(iter(packet.properties.subscription_identifiers), None)
        reasons = [subscription.qos for subscription in wanted]
        request = _Request(filters, reasons, answer or (lambda _: None), wanted, identifier, by_administrator)
        request.gets_suback = answer is not None and not by_administrator
        if answer and self._needs_floors(connection, filters):
            request.floors_known = self._floors.refresh()
        for span in slices(filters):
            self._queues.put(connection, self._subscribe, _Part(request, span), filters[span])

    def unsubscribe(self, connection: Connection, filters: Sequence[str], answer: Answer) -> None:
        """Queue an UNSUBSCRIBE."""
        request = _Request(filters, [ReasonCode.SUCCESS] * len(filters), answer)
        for span in slices(filters):
            self._queues.put(connection, self._unsubscribe, _Part(request, span), filters[span])

    def revoke(self, connection: Connection, filters: Iterable[str], writes: PendingWrites) -> None:
        """End at most a batch of subscriptions at once, without notifying the client."""
        filters = list(filters)
        with self._changing(connection, filters, writes.add(), is_revoked=True) as removals:
            removed = [
                ended_filter for filter in filters for ended_filter in self._remove(connection, filter)
            ]
            for filter in removed:
                self._writer.delete(connection, filter, removals.expect())
            self._writer.report_removed(connection, removed, removals.expect)

    def _subscribe(self, connection: Connection, parts: list[_Part], done: Done) -> Blocking:
        for part in parts:
            if part.request.by_administrator:
                part.reject(unauthorized(connection, part.request.filters[part.span]))
            else:
                asked = part.request.filters[part.span]
                if connection.mount is None:
                    denied = {**self._denied.among(asked), **unauthorized(connection, asked)}
                else:
                    denied = self._denied_to_tenant(connection, connection.mount, asked)
                self._counters.unauthorized_subscriptions += len(denied)
                part.reject(denied)
        if all(self._only_repeats(connection, part) for part in parts):
            self._repeat_all(connection, parts, done)
            return None
        return self._when_room(self._subscribe_in_turn, connection, parts, done)

    def _when_room(
        self, handler: Handler[_Part], connection: Connection, parts: list[_Part], done: Done
    ) -> Blocking:
        """Apply a batch once the session's history can keep it, and in pieces if not even an empty one can."""

        async def wait_first() -> None:
            await self._room.wait(connection, _wanted(parts))
            is_too_large = connection.history is None and self._room.lacking(connection, _wanted(parts))
            if is_too_large and len(_accepted(parts)) > 1:
                first, second = _halves(parts)
                await _finished(self._when_room(handler, connection, first, lambda: None))
                await _finished(self._when_room(handler, connection, second, done))
            else:
                await _finished(handler(connection, parts, done))

        if connection.is_persistent and self._room.lacking(connection, _wanted(parts)):
            return wait_first()
        return handler(connection, parts, done)

    def _subscribe_in_turn(self, connection: Connection, parts: list[_Part], done: Done) -> Blocking:
        """The wait for a crowd can be long, so it precedes the quotas and the claims."""

        async def wait_first() -> None:
            await self._await_crowds(connection, parts)
            await _finished(self._subscribe_now(connection, parts, done))

        if self._crowds.lacking_room(self._crowds_joined(connection, parts)):
            return wait_first()
        return self._subscribe_now(connection, parts, done)

    async def _await_crowds(self, connection: Connection, parts: list[_Part]) -> None:
        joined = list(self._crowds_joined(connection, parts))
        await self._crowds.wait(joined, partial(self._room.is_hurried, connection))

    def _crowds_joined(self, connection: Connection, parts: list[_Part]) -> Iterator[str]:
        """Only a SUBACK can tell a client that its subscription begins late, so no other subscription waits."""
        for part in parts:
            for position, filter in part.accepted() if part.request.gets_suback else ():
                wanted = part.request.subscriptions[position]
                crowd = crowd_joined(filter, wanted.qos, is_persistent=connection.is_persistent)
                if crowd and not self._is_repeat(connection, wanted, part.request):
                    yield crowd

    def _subscribe_now(self, connection: Connection, parts: list[_Part], done: Done) -> Blocking:
        self._apply_quota(connection, [part for part in parts if not part.request.by_administrator])
        self._refuse_excess(connection, parts, ReasonCode.QUOTA_EXCEEDED)
        filters = _accepted(parts)
        withhold_client_topics(connection, filters)
        groups = [filter for filter in filters if is_group(filter)]
        claims = [filter for filter in filters if is_exclusive(filter)]
        awaited = {known for part in parts if (known := part.request.floors_known) and not known.is_set()}

        async def look_up_first() -> None:
            rejected = await self._share_claims.claim(connection, groups)
            rejected |= await self._exclusive.claim(connection, claims)
            for known in awaited:
                await known.wait()
            for part in parts:
                part.reject(rejected)
            await self._await_crowds(connection, parts)  # others may have taken the room meanwhile
            self._add_all(connection, parts, done)

        is_open = connection.core.state is not State.CLOSED
        outlives_connection = bool(groups) and kind_of(connection) == DEVICE_KIND
        if (groups or claims or awaited) and (is_open or outlives_connection):
            return look_up_first()
        for part in parts:  # lookups for a closed connection would delay the client's next one
            part.reject(dict.fromkeys(groups + claims, ReasonCode.UNSPECIFIED_ERROR))
        self._add_all(connection, parts, done)
        return None

    def _denied_to_tenant(
        self, connection: Connection, mount: MountPoint, filters: Sequence[str]
    ) -> dict[str, int]:
        denied = dict(unauthorized(connection, filters))
        for filter in filters:
            own_filter = mount.own_filter(filter) or filter
            if is_too_long(filter):
                denied[filter] = ReasonCode.TOPIC_FILTER_INVALID
            elif is_of_the_cluster(own_filter):
                denied[filter] = ReasonCode.NOT_AUTHORIZED
            elif listed := self._denied.among([own_filter]):
                denied.setdefault(filter, listed[own_filter])
        return denied

    def _only_repeats(self, connection: Connection, part: _Part) -> bool:
        """Most devices subscribe again after each CONNECT, although their session has the filters."""
        for wanted in part.request.subscriptions[part.span]:
            if is_exclusive(wanted.filter) or not self._is_repeat(connection, wanted, part.request):
                return False
        return True

    def _is_repeat(self, connection: Connection, wanted: packets.Subscription, request: _Request) -> bool:
        held = self._registry.get(connection, wanted.filter)
        if held is None or not _has_same_options(held, wanted, request):
            return False
        return self._registry.is_confirmed(connection, wanted.filter)

    def _repeat_all(self, connection: Connection, parts: list[_Part], done: Done) -> None:
        """Nothing changes, so neither quotas, claims nor records are concerned."""
        begun, written = self._begin(connection, parts, done)
        for part, pending in begun:
            for position, _ in part.accepted() if connection.core.state is not State.CLOSED else ():
                self._retained.add_filter(
                    pending, position, part.request.subscriptions[position], is_new=False
                )
        written()

    def _apply_quota(self, connection: Connection, parts: list[_Part]) -> None:
        excess = self._registry.quota.excess(connection, _accepted(parts))
        for part in parts:
            part.reject(excess)

    def _refuse_excess(self, connection: Connection, parts: list[_Part], reason: int) -> None:
        """Refuse the changes that a persistent session has no room to keep."""
        if not connection.is_persistent:
            return
        if refused := set(self._room.refuse(connection, _wanted(parts))):
            names = (filter for filter in _accepted(parts) if (parse_exclusive(filter) or filter) in refused)
            reasons = dict.fromkeys(names, reason)
            for part in parts:
                part.reject(reasons)

    def _add_all(self, connection: Connection, parts: list[_Part], done: Done) -> None:
        def reported(result: Result) -> None:
            if result.error is not None:
                for part in parts:
                    part.fail()

        def settled() -> None:
            for request, position, subscription in added:
                if request.reasons[position] < FAILURE:
                    self._registry.confirm(connection, subscription)
            written()

        begun, written = self._begin(connection, parts, done)
        floors = self._registry.offsets.floors()
        added: list[tuple[_Request, int, session_event.Subscription]] = []
        with self._changing(connection, _accepted(parts), settled) as writes:
            for part, pending in begun:
                for position, _ in part.accepted():
                    if subscription := self._add(pending, part.request, position, floors, writes):
                        added.append((part.request, position, subscription))
            if added:
                subscriptions = [subscription for _, _, subscription in added]
                self._writer.report_added(connection, subscriptions, partial(writes.expect, reported))

    def _needs_floors(self, connection: Connection, filters: Iterable[str]) -> bool:
        """Not for a filter that another client here holds: its messages keep the offsets current.

        That covers neither the client's own publishes (I15) nor the routes of an earlier persistent session.
        """
        local = self._registry.local
        new = (filter for filter in filters if not local.holds(connection, filter) and not is_group(filter))
        return any(
            connection.has_published or connection.is_persistent or not local.holders(filter)
            for filter in new
        )

    def _add(
        self,
        pending: PendingPacket,
        request: _Request,
        position: int,
        floors: tuple[int, ...],
        writes: PendingWrites,
    ) -> session_event.Subscription | None:
        """Returns the subscription, unless it needs no record."""
        connection = pending.connection
        wanted = unwrapped(request.subscriptions[position])
        held = self._registry.get(connection, wanted.filter)
        if connection.core.state is not State.CLOSED:
            self._retained.add_filter(pending, position, wanted, is_new=held is None)
        if held is not None and self._is_repeat(connection, wanted, request):
            return None
        subscription = session_event.Subscription(
            wanted.filter,
            wanted.qos,
            wanted.no_local,
            wanted.retain_as_published,
            wanted.retain_handling,
            request.identifier,
            floors if held is None else held.floors,  # [MQTT-3.8.4-3]: a replaced subscription misses nothing
            request.by_administrator,
        )
        self._registry.add(connection, subscription)
        durable = writes.expect(partial(self._written, request, position))
        self._writer.put(connection, subscription, durable)
        return subscription

    def _unsubscribe(self, connection: Connection, parts: list[_Part], done: Done) -> Blocking:
        return self._when_room(self._unsubscribe_now, connection, parts, done)

    def _unsubscribe_now(self, connection: Connection, parts: list[_Part], done: Done) -> None:
        self._refuse_excess(connection, parts, UNSUBSCRIBE_REFUSED)
        begun, written = self._begin(connection, parts, done)
        removed = []
        with self._changing(connection, _accepted(parts), written) as writes:
            for part, _ in begun:
                for position, filter in part.accepted():
                    ended = self._remove(connection, filter)
                    if not ended:
                        part.request.reasons[position] = ReasonCode.NO_SUBSCRIPTION_EXISTED
                    for ended_filter in ended:
                        durable = writes.expect(partial(self._written, part.request, position))
                        self._writer.delete(connection, ended_filter, durable)
                    removed += ended
            self._writer.report_removed(connection, removed, writes.expect)

    def _remove(self, connection: Connection, filter: str) -> list[str]:
        """Remove a filter and its exclusive claim from memory; returns those that were held."""
        held = self._registry.local.view(connection)
        ended = (
            [ended_filter for ended_filter in ended_together(filter, held) if ended_filter in held]
            if filter in held
            else []
        )
        for ended_filter in ended:
            self._registry.remove(connection, ended_filter)
        return ended

    def _begin(
        self, connection: Connection, parts: list[_Part], done: Done
    ) -> tuple[list[tuple[_Part, PendingPacket]], Done]:
        """Reserve each part's place in the order of acknowledgements, which `RetainedDelivery` keeps."""
        if connection.is_fenced:  # the session may already belong to another gateway (I7)
            for part in parts:
                part.fail()
        begun = [(part, self._retained.begin(connection)) for part in parts]

        def acknowledge(part: _Part) -> None:
            if part.span.stop == len(part.request.filters):
                self._report(connection, part.request)
                part.request.answer(part.request.reasons)
            if part is parts[-1]:
                done()

        def written() -> None:
            for part, pending in begun:
                self._retained.durable(pending, part.request.reasons, partial(acknowledge, part))

        return begun, written

    def _report(self, connection: Connection, request: _Request) -> None:
        """Show a packet's outcome in traces, and its refused filters on the client's page."""
        if (tracer := connection.tracer) is not None:
            step = "subscribe" if request.subscriptions else "unsubscribe"
            tracer.answered(connection, step, request.filters, request.reasons)
        if request.subscriptions and not request.by_administrator:
            refused = [position for position, reason in enumerate(request.reasons) if reason >= FAILURE]
            for position in refused[-PER_CLIENT:]:
                filter = request.filters[position]
                reason = refusal_reason(connection, filter, request.reasons[position])
                self._counters.refusals.add(connection.client_id, SUBSCRIBE, filter, reason)

    @contextmanager
    def _changing(
        self, connection: Connection, filters: Iterable[str], done: Done, *, is_revoked: bool = False
    ) -> Iterator[PendingWrites]:
        """For a block that changes these filters. Calls back once the change applies to all later publishes."""
        plain = (parse_exclusive(filter) or filter for filter in filters)
        before = held_versions(self._registry, connection, plain)
        writes = PendingWrites(lambda: finish(done))
        yield writes
        finish: Callable[[Done], None] = self._transitions.begin(connection, before, is_revoked=is_revoked)
        writes.done()

    def _written(self, request: _Request, position: int, result: Result) -> None:
        if result.error is not None:
            request.reasons[position] = ReasonCode.UNSPECIFIED_ERROR


def _accepted(parts: Iterable[_Part]) -> list[str]:
    return [filter for part in parts for _, filter in part.accepted()]


def _halves(parts: list[_Part]) -> tuple[list[_Part], list[_Part]]:
    if len(parts) > 1:
        return parts[: len(parts) // 2], parts[len(parts) // 2 :]
    request, span = parts[0].request, parts[0].span
    middle = (span.start + span.stop) // 2
    return [_Part(request, slice(span.start, middle))], [_Part(request, slice(middle, span.stop))]


async def _finished(blocking: Blocking) -> None:
    if blocking is not None:
        await blocking


def _wanted(parts: Iterable[_Part]) -> Versions:
    wanted: dict[str, Subscription | None] = {}
    for part in parts:
        for position, filter in part.accepted():
            version = None
            if asked := part.request.subscriptions:
                version = Subscription(asked[position].qos, asked[position].no_local)
            wanted[parse_exclusive(filter) or filter] = version
    return wanted


def _has_same_options(held: Subscription, wanted: packets.Subscription, request: _Request) -> bool:
    return (
        held.qos == wanted.qos
        and held.no_local == wanted.no_local
        and held.retain_as_published == wanted.retain_as_published
        and held.retain_handling == wanted.retain_handling
        and held.subscription_id == request.identifier
        and held.by_administrator == request.by_administrator
    )
