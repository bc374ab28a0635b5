"""All clients of a run, from their first CONNECT to the final drain. They need only the nodes' addresses."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence

from admin.errors import AdminError
from edge.client import ConnectionLostError
from edge.mqtt.errors import LocalProtocolError
from tests.chaos.context import RunContext, StuckError, until
from tests.chaos.plan import ClientPlan, PresencePlan, PublisherPlan, SubscriberPlan, client_plans
from tests.chaos.roamer import Roamer
from tests.chaos.traffic import PresenceSubscriber, Publisher, Subscriber
from tests.chaos.verdict import judge

_PING_SECONDS = 20.0
_JUDGING_INTERVAL = 2.0  # seconds; judging a long run takes about one
_CLIENTS: dict[type[ClientPlan], type[Roamer]] = {
    ClientPlan: Roamer,
    PublisherPlan: Publisher,
    SubscriberPlan: Subscriber,
    PresencePlan: PresenceSubscriber,
}


def client_of(context: RunContext, plan: ClientPlan) -> Roamer:
    """The client that follows a plan."""
    return _CLIENTS[type(plan)](context, plan)


class Workload:
    """Fills the context's history."""

    def __init__(self, context: RunContext, clients: Sequence[Roamer] | None = None) -> None:
        """Without `clients`, it has those that the options ask for."""
        if clients is None:
            clients = [
                client_of(context, plan) for plan in client_plans(context.options, context.history.nodes)
            ]
        self.clients = clients
        self._publishers = [client for client in self.clients if isinstance(client, Publisher)]
        self._context = context
        self._timeline = context.timeline

    async def run(self, inject_faults: Callable[[], Awaitable[None]]) -> None:
        """Run traffic until `inject_faults` returns, and drain. It must add its failures to the history.

        An `AdminError`, as when the broker does not recover, ends the run and becomes a violation in the timeline.
        """
        try:
            async with asyncio.TaskGroup() as group:
                tasks = [group.create_task(client.roam()) for client in self.clients]
                await self._connect_clients()
                tasks += [group.create_task(publisher.publish()) for publisher in self._publishers]
                await asyncio.sleep(self._context.options.calm)
                await inject_faults()
                await self._drain()
                for task in tasks:
                    task.cancel()
        except* AdminError as errors:
            self._timeline.violation(str(errors.exceptions[0]))
        finally:
            if not self._context.draining.is_set():
                self._context.history.aborted_at = self._timeline.now()
            for client in self.clients:
                client.close()

    async def _connect_clients(self) -> None:
        """Clients start at the spooling edges, because an offline edge resumes only sessions that it has served."""
        context = self._context
        await self._all_clients("to connect", lambda client: client.is_ready)
        for node in context.history.nodes.values():
            if node.spools == (1,):
                await self._move_clients()
        self._timeline.announce("Starting the traffic")
        context.is_roaming, context.history.began_at = context.options.is_roaming, self._timeline.now()

    async def _move_clients(self) -> None:
        for client in self.clients:
            client.move()
        await self._all_clients("to reconnect", lambda client: client.is_ready)

    async def _drain(self) -> None:
        """Wait for all messages, move every client, and publish once more.

        A reconnect triggers any pending redelivery, so duplicates arrive before the last messages.
        """
        self._timeline.announce("Draining")
        self._context.is_roaming = False
        self._context.draining.set()
        await self._settle()
        if not self._context.options.is_roaming:
            await self._ping_all()  # A PUBACK lost with a dropped connection would justify a duplicate.
        self._timeline.announce("Moving every client")
        await self._move_clients()
        for publisher in self._publishers:
            for topic, qos in publisher.plan.topics:
                publisher.publish_next(topic, qos)
        await self._settle()
        await self._ping_all()
        self._timeline.announce("Drained")

    async def _settle(self) -> None:
        await self._all_clients("to drain", lambda client: client.is_ready and client.is_drained)
        async with self._context.expecting("the last deliveries"):
            while await self._awaits_anything():  # noqa: ASYNC110 - the condition spans all clients
                await asyncio.sleep(_JUDGING_INTERVAL)
        await self._all_clients("to drain", lambda client: client.is_ready and client.is_drained)

    async def _awaits_anything(self) -> bool:
        now = self._timeline.now()
        # In a thread, so that the clients keep their connections alive. They only append to the history's lists.
        awaited = (await asyncio.to_thread(judge, self._context.history)).awaited(now)
        if awaited:
            self._timeline.record(f"Waiting for {len(awaited)} cases, such as: {awaited[0]}")
        return bool(awaited)

    async def _all_clients(self, what: str, condition: Callable[[Roamer], bool]) -> None:
        try:
            async with self._context.expecting(f"clients {what}"):
                await until(lambda: all(map(condition, self.clients)))
        except StuckError as error:
            stuck = ", ".join(
                f"{client.name} at {client.node}" for client in self.clients if not condition(client)
            )
            raise StuckError(f"{error}: {stuck}") from None

    async def _ping_all(self) -> None:
        for client in self.clients:
            if not await _responds(client):
                self._timeline.violation(f"{client.name} got no PINGRESP from {client.node} after the drain")


async def _responds(roamer: Roamer) -> bool:
    if roamer.client is None:
        return False
    try:
        await asyncio.wait_for(roamer.client.ping(), _PING_SECONDS)
    except ConnectionLostError, LocalProtocolError, TimeoutError:
        return False
    return True
