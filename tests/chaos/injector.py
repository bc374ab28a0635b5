"""Injects one fault at a time, and checks that it had the intended effect.

A restarted sink or standby router is waited for only by the next fault that concerns it, since a JVM starts slowly.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import asynccontextmanager, suppress
from functools import partial
from itertools import takewhile

from tests.chaos.commands import CommandError, sluicemq
from tests.chaos.components import Components
from tests.chaos.context import RunContext, until
from tests.chaos.deployment import LEASE_SECONDS, Deployment
from tests.chaos.faults import (
    BRIEF_STOP,
    DENY,
    HANDOVER,
    KILL,
    OFFLINE_KILL,
    OUTAGE,
    REMOVE,
    RESET,
    ROLLBACK,
    SLOW,
    STALL,
    STARVE,
    STOP,
    STORM,
    TERMINATE,
    Fault,
    Injection,
    schedule,
    with_storm,
)
from tests.chaos.history import AFTERMATH, NEVER, Failure, Message
from tests.chaos.plan import QOS_1_GROUP
from tests.chaos.roamer import Roamer
from tests.chaos.store_faults import Replica, denying
from tests.chaos.storm import inject_storm

# Ranges in seconds.
_BETWEEN_FAULTS = (1.0, 4.0)
_BEFORE_MOVING = (0.3, 1.0)  # Long enough to leave publishes in flight.
_DURATIONS = {
    STOP: (1.0, 14.0),  # On both sides of a gateway's session timeout.
    BRIEF_STOP: (1.0, 4.0),
    STALL: (2.0, LEASE_SECONDS - 3.0),
    RESET: (1.0, LEASE_SECONDS - 3.0),
    OUTAGE: (LEASE_SECONDS + 5.0, LEASE_SECONDS + 10.0),
    OFFLINE_KILL: (2.0, 6.0),
    SLOW: (20.0, 40.0),  # Beyond the lease and every session timeout.
    STARVE: (10.0, 20.0),
    HANDOVER: (0.0, 2.0),  # From the successor's first write.
    REMOVE: (2.0, 6.0),
    ROLLBACK: (1.0, 12.0),  # From the first write that the replica misses; the sink writes every 5 s.
    DENY: (0.0, 6.0),  # For each command, from its first failure.
}
_KAFKA_STOP = (1.0, 8.0)
_SLOW_ROUND_TRIP = 1.0
_SUCCESSOR_ROUND_TRIP, _CATCH_UP_SECONDS = 0.2, 5.0
"""A successor's link is slow until the former dispatcher has had time to rejoin."""
_DENIED = ("xdel", "xlen")
"""A batch needs one before it adds a client's messages with XADD, and the other afterwards."""
_RETRY_SECONDS = 2.0
_AIM_SECONDS = 3.0
_LOST_SECONDS = 0.3
"""A reset discards the traffic of this long, so that some requests have succeeded without a response."""


class Injector:
    """Runs the fault schedule."""

    def __init__(
        self, context: RunContext, deployment: Deployment, components: Components, roamers: Sequence[Roamer]
    ) -> None:
        self._context = context
        self._timeline = context.timeline
        self._deployment = deployment
        self._components = components
        self._roamers = roamers
        self._choice = context.options.random("faults")

    async def run(self) -> AsyncIterator[Injection]:
        """Yield each fault when it is over.

        Raises:
            AdminError: A component or the traffic did not recover.
        """
        options, timeline = self._context.options, self._timeline
        ends_at = timeline.now() + options.seconds
        for fault in with_storm(options, schedule(options, self._deployment.targets)):
            await asyncio.sleep(self._choice.uniform(*_BETWEEN_FAULTS))
            if (chosen_at := timeline.now()) >= ends_at:
                return
            injection = Injection(fault, await self._choose_component(fault), timeline.now())
            timeline.announce(str(injection))
            failure = Failure(fault.role, injection.component, injection.at)
            if fault.kind == STORM:
                self._context.history.stalls.append(failure)
            elif fault.kind != REMOVE:  # A normal procedure excuses nothing.
                self._context.history.failures.append(failure)
            await self._inject(injection)
            timeline.record(f"{injection} is lifted")
            async with self._context.expecting(f"deliveries to resume after {injection}"):
                await self._new_delivery()
            failure.ended_at = timeline.now()
            injection.lasted = failure.ended_at - injection.at
            timeline.announce(f"  over after {injection.lasted:.1f} s. {injection.effects}".rstrip())
            yield injection
            # The caller's time, as for a backup, is extra. So is a storm's, which displaces no other fault.
            ends_at += timeline.now() - (chosen_at if fault.kind == STORM else failure.ended_at)

    async def _choose_component(self, fault: Fault) -> str:
        if fault.target == "router":
            await self._components.ready(*self._deployment.stack.routers)
            async with self._context.expecting("exactly one active router"):
                return await self._components.active_router()
        if fault.kind == STORM:
            await self._components.ready()
            if (
                self._context.history.failures
            ):  # The last one must neither excuse the storm nor be blamed on it.
                await asyncio.sleep(AFTERMATH)
            return "all nodes without a spool"
        if fault.kind == HANDOVER:
            return await self._stall_dispatcher(self._deployment.targets[fault.target])
        component = self._choice.choice(self._deployment.targets[fault.target])
        # A starting component exits if Kafka or the store is unavailable.
        await self._components.ready(*([] if fault.target in ("kafka", "valkey") else [component]))
        return component

    async def _inject(self, injection: Injection) -> None:
        methods: dict[str, Callable[[Injection], Awaitable[None]]] = {
            KILL: self._end,
            TERMINATE: self._end,
            STOP: self._freeze,
            BRIEF_STOP: self._freeze,
            SLOW: self._slow_kafka,
            STARVE: self._starve,
            HANDOVER: self._hand_over,
            REMOVE: self._remove,
            ROLLBACK: self._roll_back,
            DENY: self._deny,
            STORM: partial(inject_storm, self._context),
        }
        await methods.get(injection.fault.kind, self._break_link)(injection)

    async def _end(self, injection: Injection) -> None:
        self._components.end(injection.component, gracefully=injection.fault.kind == TERMINATE)
        await self._expect_failover(injection)
        if injection.fault.target not in ("router", "sink"):
            await self._components.ready(injection.component)

    async def _freeze(self, injection: Injection) -> None:
        self._deployment.stack.pause(injection.component)
        try:
            await self._hold(injection)
        finally:
            self._deployment.stack.resume(injection.component)

    async def _slow_kafka(self, injection: Injection) -> None:
        self._context.round_trip = _SLOW_ROUND_TRIP
        with self._deployment.slowed(_SLOW_ROUND_TRIP):
            await self._hold(injection)
            async with self._context.expecting("a new message to be delivered while Kafka is slow"):
                await self._new_delivery()
        self._context.round_trip = 0.0
        injection.delivered_meanwhile = self._delivered(injection.at)

    async def _starve(self, injection: Injection) -> None:
        with self._components.starved(injection.component):
            await self._hold(injection)
        injection.delivered_meanwhile = self._delivered(injection.at)

    async def _stall_dispatcher(self, gateways: Sequence[str]) -> str:
        """Stall the link of the first gateway that dispatches a message of a share group, and return that gateway."""
        relays, dispatcher = {name: self._deployment.relays[name] for name in gateways}, ""
        for relay in relays.values():
            relay.stall_at(self._deployment.stack.topics.persisted.encode(), QOS_1_GROUP.encode(), b"/q1#")
        try:
            async with self._context.expecting(f"one of {', '.join(gateways)} to dispatch {QOS_1_GROUP}"):
                await until(lambda: any(relay.is_stalled for relay in relays.values()))
            dispatcher = next(name for name, relay in relays.items() if relay.is_stalled)
        finally:
            for name in relays.keys() - {dispatcher}:
                relays[name].resume()
        return dispatcher

    async def _hand_over(self, injection: Injection) -> None:
        relays = self._deployment.relays
        others = [name for name in self._deployment.targets["gateway"] if name != injection.component]
        with relays[injection.component].stalled():
            injection.successor = await self._stall_dispatcher(others)
            successor = relays[injection.successor]
            successor.round_trip = _SUCCESSOR_ROUND_TRIP
            successor.resume()
            await self._wait(HANDOVER)
        await asyncio.sleep(_CATCH_UP_SECONDS)
        successor.round_trip = 0.0

    async def _remove(self, injection: Injection) -> None:
        node, command = injection.component, partial(sluicemq, self._timeline, self._deployment.stack.kafka)

        async def insist(*arguments: str) -> None:
            """The commands go by the node's last report and its lease, which lag."""
            async with self._context.expecting(f"`sluicemq {' '.join(arguments)}` to succeed"):
                while True:
                    with suppress(CommandError):
                        return await command(*arguments)
                    await asyncio.sleep(_RETRY_SECONDS)

        injection.clients_moved = sum(roamer.is_ready and roamer.node == node for roamer in self._roamers)
        await insist("nodes", "drain", node, "--wait")
        await self._components.stop(node)
        await insist("nodes", "remove", node)
        async with self._context.expecting(f"deliveries without {node}"):
            await self._new_delivery()
        await self._wait(REMOVE)
        role = "edge" if injection.fault.target == "edge" else "combined"
        await command("topics", "create", "--node", node, "--role", role)
        self._components.start(self._deployment.parts[node])
        await self._components.ready(node)

    async def _roll_back(self, injection: Injection) -> None:
        replica = Replica(self._deployment.stack.data / injection.component)
        async with self._context.expecting("a write to the store"):
            await until(lambda: replica.lag > 0)
        await self._wait(ROLLBACK)
        injection.bytes_lost = replica.lag
        replica.promote()
        await self._end(injection)

    async def _deny(self, injection: Injection) -> None:
        injection.denied = self._choice.choice(_DENIED), "xadd"
        for command in injection.denied:
            async with (
                self._context.expecting(f"the sink to need {command}"),
                denying(str(self._deployment.stack.store), command),
            ):
                await self._wait(DENY)

    async def _wait(self, kind: str) -> None:
        await asyncio.sleep(self._choice.uniform(*_DURATIONS[kind]))

    async def _break_link(self, injection: Injection) -> None:
        component = injection.component
        async with self._link_down(injection):
            await self._hold(injection)
            if component in self._deployment.spools:
                await self._expect_spooling(component, injection.at)
            if injection.fault.kind == OFFLINE_KILL:
                self._components.end(component)
                await self._components.listening(component)
                await self._expect_spooling(component, self._timeline.now())
                await self._wait(OFFLINE_KILL)
            injection.acknowledged_offline = len(self._spooled(component, injection.at))
        await self._components.ready(component)

    @asynccontextmanager
    async def _link_down(self, injection: Injection) -> AsyncIterator[None]:
        relay, kind = self._deployment.relays[injection.component], injection.fault.kind
        if kind not in (STALL, RESET):
            kind = self._choice.choice((STALL, RESET))
            self._timeline.record(f"{injection} uses a {kind}")
        injection.kafka_connections = relay.connections
        if not injection.kafka_connections:
            self._timeline.violation(f"{injection.component} has no Kafka connection through its relay")
        if injection.fault.target == "gateway":
            # The worst moment for I5, which a random one rarely hits: a QoS 2 message is on its way to Kafka.
            relay.stall_at(
                self._deployment.stack.topics.publishes.encode(), b"/q2", injection.component.encode()
            )
            with suppress(TimeoutError):
                await asyncio.wait_for(until(lambda: relay.is_stalled), _AIM_SECONDS)
            injection.caught_qos2 = relay.is_stalled
        with relay.stalled():
            if kind == STALL:
                yield
            else:
                await asyncio.sleep(_LOST_SECONDS)
                with relay.refusing():
                    yield

    async def _hold(self, injection: Injection) -> None:
        """Let a fault last, while two in three of the node's clients move elsewhere or the standby takes over."""
        node, kind = injection.component, injection.fault.kind
        seconds = self._choice.uniform(
            *(_KAFKA_STOP if (node, kind) == ("kafka", STOP) else _DURATIONS[kind])
        )
        clients = [
            roamer
            for roamer in self._roamers
            if roamer.is_ready and roamer.node == node and not roamer.plan.home
        ]
        if kind not in (BRIEF_STOP, STARVE):
            await self._expect_failover(injection)
        await asyncio.sleep(delay := self._choice.uniform(*_BEFORE_MOVING))
        for index, client in enumerate(clients, 1):
            if index % 3 and client.node == node:
                client.move()
        await asyncio.sleep(seconds - delay)
        injection.clients_moved = sum(client.visits[-1].node != node for client in clients)

    async def _expect_failover(self, injection: Injection) -> None:
        standbys = [router for router in self._deployment.stack.routers if router != injection.component]
        if injection.fault.target == "router" and standbys:
            async with self._context.expecting(f"{standbys[0]} to take over"):
                await self._components.activated(standbys[0])
                await self._new_delivery()
            injection.failover_seconds = self._timeline.now() - injection.at

    async def _expect_spooling(self, edge: str, since: float) -> None:
        levels = set(self._deployment.spools[edge])
        async with self._context.expecting(f"{edge} to acknowledge messages offline"):
            await until(lambda: {message.qos for message in self._spooled(edge, since)} == levels)

    async def _new_delivery(self) -> None:
        since = self._timeline.now()
        await until(lambda: self._delivered(since) > 0)

    def _delivered(self, since: float) -> int:
        return sum(message.delivered_at < NEVER for message in self._sent(since))

    def _spooled(self, edge: str, since: float) -> list[Message]:
        return [message for message in self._sent(since) if message.spooled_by == edge]

    def _sent(self, since: float) -> Iterator[Message]:
        for messages in self._context.history.published.values():
            yield from takewhile(lambda message: message.sent_at > since, reversed(messages))
