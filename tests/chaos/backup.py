"""Takes a backup beside the traffic, restores it into a new cluster, and records what the clients find there."""

import asyncio
from collections.abc import Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from admin.backup.folder import SESSIONS
from admin.stack.embedded import Stack, StackOptions, embedded_stack
from admin.stack.gateway import MqttAddress
from admin.stack.kafka import running_kafka
from bench.relay import KafkaRelay
from edge.client import Client
from edge.mqtt.packets import Subscription
from sluicemq.kafka_io import KafkaConnection
from tests.chaos.commands import sluicemq
from tests.chaos.context import RunContext, until
from tests.chaos.history import Backup, Connection, History, Session
from tests.chaos.plan import GATEWAY_SETTINGS, RETAINED_FILTER, V5, ClientPlan, client_plans
from tests.chaos.roamer import Roamer, connect_packet, record_arrival
from tests.chaos.verdict.backup import check_backup
from tests.chaos.verdict.receivers import Evidence
from tests.chaos.verdict.subscriptions import share_members

_FOLDER = "backup"
_CONGESTED_PAUSE = 3.0
"""Seconds per message for the subscribers that can be slowed down, so that their queues outlast the backup."""
_QUEUEING_SECONDS = 8.0
_ROUND_TRIP, _STALL_SECONDS = 0.02, 8.0
"""The command's Kafka link is slow, and stalls for longer than a batch of the sink when the queues are saved. So this
small cluster changes while it is read, as a large one does."""
_BETWEEN_MOVES = (0.5, 2.0)
_POLL_SECONDS = 2.0


async def take_backup(context: RunContext, stack: Stack, clients: Sequence[Roamer]) -> None:
    """Save the cluster while the members of share groups reconnect, which moves their queues.

    Raises:
        AdminError: The command failed, or did not end in time.
    """
    timeline, choice, names = (
        context.timeline,
        context.options.random("backup"),
        share_members(context.history),
    )
    members = [client for client in clients if client.name in names and client.plan.pause is not None]

    async def move_members() -> None:
        while True:
            await asyncio.sleep(choice.uniform(*_BETWEEN_MOVES))
            choice.choice(members).move()

    async def stall_at_queues() -> None:
        await until(lambda: any(folder.glob(f"{SESSIONS}.*")))
        with relay.stalled():
            await asyncio.sleep(_STALL_SECONDS)

    context.least_pause = _CONGESTED_PAUSE
    await asyncio.sleep(_QUEUEING_SECONDS)
    timeline.announce("Taking a backup")
    began_at, folder = timeline.now(), stack.data / _FOLDER
    with KafkaRelay(stack.kafka, _ROUND_TRIP) as relay:
        tasks = [asyncio.create_task(move_members()), asyncio.create_task(stall_at_queues())]
        try:
            async with context.expecting("the backup"):
                await sluicemq(timeline, relay.bootstrap, "backup", str(folder), "--store", str(stack.store))
        finally:
            context.least_pause = 0.0
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)
    context.history.backups.append(Backup(began_at, timeline.now()))


async def restore_backup(context: RunContext, backup: Backup, data: Path) -> None:
    """Restore the backup of the stack in `data` to a new Kafka and store, and fill `backup.restored`.

    Raises:
        AdminError: The restore or the new cluster failed, or something is still missing after the run's timeout.
    """
    timeline = context.timeline
    timeline.announce("Restoring the backup")
    with running_kafka(data / "restored-kafka") as (broker, _):
        await sluicemq(timeline, broker.bootstrap, "restore", str(data / _FOLDER), "--partitions", "2")
        options = StackOptions(
            data / "restored",
            gateways=1,
            kafka=KafkaConnection(broker.bootstrap),
            gateway_settings=GATEWAY_SETTINGS,
        )
        with embedded_stack(options, timeline.announce) as stack:
            async with context.expecting("the restored messages"):
                await _collect(context, backup, stack.mqtt[0])


def _awaits_anything(history: History) -> bool:
    return any(case.due_at and not case.causes for case in check_backup(Evidence(history)))


async def _collect(context: RunContext, backup: Backup, address: MqttAddress) -> None:
    async def connect(plan: ClientPlan) -> Client:
        connection = Connection(address.node, context.timeline.now())
        session = Session(plan.name, plan.is_persistent, [connection])
        backup.restored.append(session)
        receive = partial(record_arrival, context, session, f"{plan.name}@restored")
        client = await Client.connect(address.host, address.port, connect_packet(plan), receive)
        clients.callback(client.drop)
        connection.session_present = client.connected.result().session_present
        return client

    with ExitStack() as clients:
        plans = client_plans(context.options, context.history.nodes)
        await asyncio.gather(*(connect(plan) for plan in plans if plan.is_persistent))
        reader = await connect(ClientPlan("reader", V5, is_persistent=False))
        await reader.subscribe(Subscription(RETAINED_FILTER, 1))
        while _awaits_anything(context.history):  # noqa: ASYNC110 - it spans all clients
            await asyncio.sleep(_POLL_SECONDS)
