"""One run: start the traffic, inject faults, drain, and collect the results."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from admin.demo.client import ConnectionLostError
from admin.errors import AdminError
from bench.chaos.components import Components
from bench.chaos.context import RunContext, StuckError, until
from bench.chaos.deployment import Deployment
from bench.chaos.faults import Injection
from bench.chaos.injector import Injector
from bench.chaos.plan import (
    Options,
    publisher_plans,
    resident_plans,
    shared_subscriber_plans,
    subscriber_plans,
    topics_of,
)
from bench.chaos.roamer import Roamer, Visit
from bench.chaos.timeline import Timeline
from bench.chaos.traffic import Publisher, Subscriber
from bench.chaos.verdict import SubscriberResult
from edge.mqtt.errors import LocalProtocolError

_PING_SECONDS = 20.0


@dataclass(frozen=True)
class Outcome:
    """The results of a run."""

    options: Options
    injections: Sequence[Injection]
    published: int
    verdicts: Sequence[SubscriberResult]
    violations: Sequence[str]
    """Everything that fails the run, including the verdicts' findings."""
    visits: dict[str, list[Visit]]
    """By client id."""

    @property
    def holds(self) -> bool:
        """Whether the run passed."""
        return not self.violations


class Chaos:
    """A run in which single components and their Kafka links fail."""

    def __init__(self, deployment: Deployment, options: Options, timeline: Timeline) -> None:
        publishers = publisher_plans(options.publishers)
        for edge, levels in deployment.spools.items():
            publishers += resident_plans(edge, levels)
        subscribers = subscriber_plans() + ([] if options.is_roaming else shared_subscriber_plans())
        topics = topics_of(publishers)
        self._deployment = deployment
        self._timeline = timeline
        self._context = RunContext(deployment, options, timeline, {topic: [] for topic in topics})
        self._components = Components(deployment.stack, timeline)
        self._publishers = [Publisher(self._context, plan) for plan in publishers]
        self._subscribers = [Subscriber(self._context, plan, topics) for plan in subscribers]
        self._roamers: list[Roamer] = [*self._subscribers, *self._publishers]
        self._injections: list[Injection] = []

    async def run(self) -> Outcome:
        """Run to the end, or until the broker fails to recover."""
        try:
            async with asyncio.TaskGroup() as group:
                tasks = [group.create_task(roamer.roam()) for roamer in self._roamers]
                tasks.append(group.create_task(self._components.watch()))
                await self._connect_clients()
                tasks += [group.create_task(publisher.publish()) for publisher in self._publishers]
                await self._inject_faults()
                await self._drain()
                for task in tasks:
                    task.cancel()
        except* AdminError as errors:
            self._timeline.violation(str(errors.exceptions[0]))
        finally:
            for roamer in self._roamers:
                roamer.close()
        if self._context.draining.is_set():
            self._report_unfinished()
        return self._outcome()

    async def _connect_clients(self) -> None:
        """Clients start at the spooling edges, because an offline edge resumes only sessions that it has served."""
        await self._all_clients("to connect", lambda roamer: roamer.is_ready)
        for _ in self._deployment.targets.get("spool", ()):
            await self._move_clients()
        self._context.is_roaming = self._context.options.is_roaming

    async def _move_clients(self) -> None:
        for roamer in self._roamers:
            roamer.move()
        await self._all_clients("to reconnect", lambda roamer: roamer.is_ready)

    async def _inject_faults(self) -> None:
        async for injection in Injector(self._context, self._components, self._roamers).run():
            self._injections.append(injection)

    async def _drain(self) -> None:
        """Wait for all messages, move every client, and publish once more.

        A reconnect triggers any pending redelivery, so duplicates arrive before the last messages.
        """
        self._timeline.announce("Draining")
        self._context.is_roaming = False
        self._context.draining.set()
        await self._all_clients("to drain", lambda roamer: roamer.is_ready and roamer.is_drained)
        if not self._context.options.is_roaming:
            await self._ping_all()  # A PUBACK lost with a dropped connection would justify a duplicate.
        self._timeline.announce("Moving every client")
        await self._move_clients()
        for publisher in self._publishers:
            for topic, qos in publisher.plan.topics:
                publisher.publish_next(topic, qos)
        await self._all_clients("to drain again", lambda roamer: roamer.is_ready and roamer.is_drained)
        await self._all_clients(
            "to have only one connection",
            lambda roamer: all(client.ended.done() for client in roamer.abandoned),
        )
        await self._ping_all()
        self._timeline.announce("Drained")

    async def _all_clients(self, what: str, condition: Callable[[Roamer], bool]) -> None:
        try:
            async with self._context.expecting(f"clients {what}"):
                await until(lambda: all(map(condition, self._roamers)))
        except StuckError as error:
            stuck = ", ".join(f"{one.name} at {one.node}" for one in self._roamers if not condition(one))
            raise StuckError(f"{error}: {stuck}") from None

    async def _ping_all(self) -> None:
        for roamer in self._roamers:
            if not await _responds(roamer):
                self._timeline.violation(f"{roamer.name} got no PINGRESP from {roamer.node} after the drain")

    def _report_unfinished(self) -> None:
        for publisher in self._publishers:
            for message in publisher.in_flight.values():
                self._timeline.violation(f"{message} was never acknowledged by {publisher.node}")
        for subscriber in self._subscribers:
            subscriber.check.finish()

    def _outcome(self) -> Outcome:
        return Outcome(
            self._context.options,
            self._injections,
            sum(map(len, self._context.published.values())),
            [subscriber.verdict for subscriber in self._subscribers],
            self._timeline.violations,
            {roamer.name: roamer.visits for roamer in self._roamers},
        )


async def _responds(roamer: Roamer) -> bool:
    if roamer.client is None:
        return False
    try:
        await asyncio.wait_for(roamer.client.ping(), _PING_SECONDS)
    except (ConnectionLostError, LocalProtocolError, TimeoutError):
        return False
    return True
