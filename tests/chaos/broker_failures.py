"""A run in which each of three Kafka brokers fails in turn, and MQTT clients must notice nothing but a delay."""

import asyncio
import itertools
import math
import signal
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial

from edge.client import Client
from edge.mqtt.packets import Connect
from tests.chaos.deployment import Deployment
from tests.chaos.faults import KILL, STOP, TERMINATE, Fault, Injection
from tests.chaos.history import CLOSED, KAFKA, NEVER, Failure
from tests.chaos.plan import V5, Options
from tests.chaos.recovery import Delivery, Exchange, measure_recovery
from tests.chaos.run import Chaos, Outcome
from tests.chaos.timeline import Timeline
from tests.chaos.verdict import Guarantee
from tests.secured_kafka import BROKERS, SecuredKafka

BrokerFault = tuple[int, str, float]
"""The broker, the kind of fault, and the seconds for which the broker is unavailable."""

ALL_FAULTS: Sequence[BrokerFault] = [
    (broker, kind, seconds)
    for kind, seconds in ((TERMINATE, 15.0), (KILL, 25.0), (STOP, 100.0))
    for broker in BROKERS
]
_WARM_UP = 20.0  # seconds of traffic before the first fault
_CALM = 10.0  # seconds between faults
_PROBE_INTERVAL = 0.1
_PROBE_TOPICS = 16  # enough to reach every partition


class BrokerFailures(Chaos):
    """Clients stay connected and have wills; any disconnect, will, duplicate or restart fails the run.

    The history has no failures, because that of one broker excuses nothing but that delay.
    """

    def __init__(
        self,
        deployment: Deployment,
        options: Options,
        timeline: Timeline,
        cluster: SecuredKafka,
        faults: Sequence[BrokerFault] = ALL_FAULTS,
        warm_up: float = _WARM_UP,
    ) -> None:
        super().__init__(deployment, replace(options, is_roaming=False, calm=0), timeline)
        self._cluster, self._planned, self._warm_up = cluster, faults, warm_up
        self._probes: list[Exchange] = []

    async def run(self) -> Outcome:
        """Run, and measure each recovery."""
        outcome = await super().run()
        if count := outcome.verdict.rows[Guarantee.NO_DUPLICATES].excused.total():
            self._timeline.violation(f"the subscribers received {count} duplicates")
        deliveries = list(self._deliveries())
        # Messages sent just before a fault are the ones that it holds up longest.
        periods = itertools.pairwise(
            [*(injection.at - _CALM / 2 for injection in self._injections), math.inf]
        )
        for injection, period in zip(self._injections, periods, strict=True):
            injection.recovery = measure_recovery(self._probes, deliveries, *period)
        return replace(outcome, problems=self._timeline.violations)

    async def _prepare(self) -> None:
        """These clients need no shared topic."""

    async def _inject_faults(self) -> None:
        await self._components.ready()
        address = self._deployment.stack.mqtt[0]
        witness = await Client.connect(address.host, address.port, Connect("witness", V5))
        probing = asyncio.create_task(self._probe(witness))
        try:
            await asyncio.sleep(self._warm_up)
            for fault in self._planned:
                await self._fail(*fault)
                await asyncio.sleep(_CALM)
        finally:
            probing.cancel()
            if witness.ended.done():
                self._timeline.violation("the witness was disconnected")
            witness.drop()
        for roamer in self._workload.clients:
            for visit in roamer.visits:
                if visit.end.startswith(CLOSED):
                    self._timeline.violation(f"{roamer.name} was disconnected at {visit.ended_at:.1f} s")

    async def _fail(self, broker: int, kind: str, seconds: float) -> None:
        cluster = self._cluster
        at = self._timeline.now()
        self._timeline.announce(f"{kind} kafka{broker}")
        self.context.history.stalls.append(stall := Failure(KAFKA, f"kafka{broker}", at))
        if kind == STOP:
            cluster.signal(broker, signal.SIGSTOP)
            await asyncio.sleep(seconds)
            cluster.signal(broker, signal.SIGCONT)
        else:
            await asyncio.to_thread(cluster.kill if kind == KILL else cluster.stop, broker)
            await asyncio.sleep(seconds)
            await asyncio.to_thread(cluster.start, broker)
        await asyncio.to_thread(cluster.wait_in_sync)
        await asyncio.to_thread(cluster.elect_preferred_leaders)  # or it would lead nothing at its next fault
        stall.ended_at = self._timeline.now()
        self._injections.append(Injection(Fault("kafka", kind), stall.component, at, stall.ended_at - at))

    async def _probe(self, witness: Client) -> None:
        def record(sent_at: float, done: asyncio.Future[int]) -> None:
            if done.exception() is None:
                self._probes.append((sent_at, self._timeline.now()))

        for number in itertools.cycle(range(_PROBE_TOPICS)):
            witness.publish(f"probe/{number}", qos=1).add_done_callback(partial(record, self._timeline.now()))
            await asyncio.sleep(_PROBE_INTERVAL)

    def _deliveries(self) -> Iterator[Delivery]:
        history = self.context.history
        for session in history.sessions:
            for arrival in session.arrivals:
                if arrival.topic in history.published and arrival.number >= 0 and not arrival.retain:
                    message = history.published[arrival.topic][arrival.number]
                    if message.acknowledged_at < NEVER:
                        yield Delivery(session.client, message.sent_at, message.acknowledged_at, arrival.at)
