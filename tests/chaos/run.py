"""One run on an embedded stack: its clients, its faults and its result."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, replace

from tests.chaos.backup import take_backup
from tests.chaos.commands import sluicemq
from tests.chaos.components import Components
from tests.chaos.context import RunContext
from tests.chaos.deployment import Deployment
from tests.chaos.drop_counts import watch_drops
from tests.chaos.faults import Injection
from tests.chaos.history import History
from tests.chaos.injector import Injector
from tests.chaos.plan import APPLICATIONS_FILTER, SMALL_LIMITS, Options
from tests.chaos.timeline import Timeline
from tests.chaos.verdict import Verdict, judge
from tests.chaos.workload import Workload


@dataclass(frozen=True)
class Outcome:
    """The results of a run."""

    options: Options
    injections: Sequence[Injection]
    history: History
    verdict: Verdict
    problems: Sequence[str]
    """What fails the run besides the verdict, such as a component that did not recover."""

    @property
    def violations(self) -> list[str]:
        """Everything that fails the run."""
        return [*self.problems, *self.verdict.violations]

    @property
    def holds(self) -> bool:
        """Whether the run passed."""
        return not self.violations


class Chaos:
    """A run in which single components and their Kafka links fail."""

    def __init__(self, deployment: Deployment, options: Options, timeline: Timeline) -> None:
        history = History(deployment.nodes)
        if options.small_limits:
            history.limits, history.drops = SMALL_LIMITS, []
        self.context = RunContext(replace(options, presence=True), timeline, history)
        self._deployment = deployment
        self._timeline = timeline
        self._components = Components(deployment.stack, timeline)
        self._workload = Workload(self.context)
        self._injections: list[Injection] = []

    async def run(self) -> Outcome:
        """Run to the end, or until the broker fails to recover. A backup is not restored yet."""
        history = self.context.history
        watches = [self._components.watch_link(edge, history.offline) for edge in self._deployment.spools]
        if history.drops is not None:
            watches.append(watch_drops(self._deployment.stack, self._timeline, history.drops))
        watching = [asyncio.create_task(watch) for watch in (self._components.watch(), *watches)]
        for task in watching:
            task.add_done_callback(self._watch_ended)
        try:
            await self._prepare()
            await self._workload.run(self._inject_faults)
        finally:
            for task in watching:
                task.cancel()
        return self.outcome()

    def outcome(self) -> Outcome:
        """Judge what has been recorded so far."""
        options, history = self.context.options, self.context.history
        return Outcome(options, self._injections, history, judge(history), self._timeline.violations)

    def _watch_ended(self, task: asyncio.Task[None]) -> None:
        if not task.cancelled():
            self._timeline.violation(f"the run has stopped observing the cluster: {task.exception()!r}")

    async def _prepare(self) -> None:
        await sluicemq(self._timeline, self._deployment.stack.kafka, "share", "create", APPLICATIONS_FILTER)
        await self._components.ready()  # The sink's start would overload the time without faults.

    async def _inject_faults(self) -> None:
        options = self.context.options
        backup_at = self._timeline.now() + options.random("backup time").uniform(0, options.seconds)
        injector = Injector(self.context, self._deployment, self._components, self._workload.clients)
        async for injection in injector.run():
            self._injections.append(injection)
            if self._timeline.now() >= backup_at:
                await self._back_up_once()
        await self._back_up_once()

    async def _back_up_once(self) -> None:
        if self.context.options.backup and not self.context.history.backups:
            await take_backup(self.context, self._deployment.stack, self._workload.clients)
