"""Router and sink on a Spark standalone cluster: the shipped files suffice, and any Spark process may be killed."""

import asyncio
import subprocess
import sys
import urllib.request
from collections.abc import Iterator
from contextlib import closing
from functools import partial

import psutil
import pytest

from admin.cluster.states import StateReader
from admin.stack.embedded import Stack, StackOptions, embedded_stack
from admin.stack.wheel import SOURCE
from edge.mqtt.properties import Properties
from sluicemq.contracts.integration_session import CONNECT_PROPERTY
from sluicemq.contracts.partitioner import partition_of
from sluicemq.kafka_io.clients import new_admin
from sluicemq.stores import open_store
from tests.live.conftest import Connecting
from tests.live.peers import Peer, eventually
from tests.routing.hooks.test_failures import ALARM
from tests.routing.hooks.test_hooks import rule, sql

pytestmark = [pytest.mark.long, pytest.mark.timeout(600, func_only=True)]

TIMEOUT = 150.0
KILLED = ["spark-worker1", "spark-master", "spark-worker2"]
"""Killed in turn, until none of the original processes remains."""
FOR_THE_STORE = 20
PERSISTED_PARTITIONS = 4
PERSISTENT = {"clean_start": False, "properties": Properties(session_expiry_interval=3600)}


@pytest.fixture(scope="module")
def clustered(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
    """A broker whose router and sink run on a master and two workers."""
    hooks = tmp_path_factory.mktemp("hooks") / "hooks.toml"
    parsed = "binary(to_json(parse_json(string(payload))))"
    redaction = f"SELECT if(topic = 'json', {parsed}, payload) AS payload FROM messages"  # noqa: S608
    hooks.write_text(sql(redaction) + rule(ALARM, name="alarms"))
    options = StackOptions(
        tmp_path_factory.mktemp("clustered"),
        gateways=1,
        partitions=2,
        batch_seconds=10,
        spark_workers=2,
        router_options=("--hooks", str(hooks)),
    )
    with embedded_stack(options) as stack:
        yield stack


def router_metric(clustered, name):
    with urllib.request.urlopen(clustered.metrics["router"]) as response:  # noqa: S310
        lines = response.read().decode().splitlines()
    return next((float(line.split()[-1]) for line in lines if line.startswith(f"sluicemq_router_{name}")), 0)


async def test_a_rule_that_keeps_failing_stops_nothing_and_is_reported(clustered, connect):
    metric = partial(router_metric, clustered)
    client = await connect(clustered.mqtt[0])
    await client.subscribe("#", qos=1)
    rounds, rollovers = 0, metric('rollovers_total{outcome="done"}')
    while metric('rollovers_total{outcome="done"}') == rollovers:
        rounds += 1
        await client.subscribe(f"unused/{rounds}")  # only a change causes a rollover
        hot = f'{{"celsius": {20 + rounds}}}'
        await client.publish("s/1", "offline")
        await client.publish("s/1", hot)
        came = [(message.topic, message.payload.decode()) for message in await client.take(3, TIMEOUT)]
        assert came == [("s/1", "offline"), ("s/1", hot), ("alarm/s/1", hot)]
    await eventually(lambda: metric('hook_failures_total{hook="rule alarms"}') == rounds, "each counts once")
    assert metric("query_failures_total") == 0
    status = [sys.executable, "-m", "sluicemq", "status", "--once", "--kafka", clustered.kafka]
    output = (await asyncio.to_thread(subprocess.run, status, capture_output=True, text=True)).stdout
    log = (clustered.data / "logs" / "router.log").read_text()
    for text, message in ((" ".join(output.split()), "a message"), (log, "s/1")):
        assert (
            f"rule alarms failed with MALFORMED_RECORD_IN_PARSING.WITHOUT_SUGGESTION on {message} (partition"
            in text
        )


async def test_each_dropped_message_counts_once(clustered, connect, topic, client_id):
    metric, [gateway] = partial(router_metric, clustered), clustered.mqtt
    properties = Properties(session_expiry_interval=3600, user_properties=(CONNECT_PROPERTY,))
    application = await connect(gateway, client_id=client_id, clean_start=False, properties=properties)
    for filter in (topic, f"{topic}/#"):
        await application.subscribe(filter, qos=1)
    application.client.drop()
    admin, name = new_admin(clustered.kafka), clustered.topics.application(client_id)
    admin.delete_topics([name])[name].result()
    publisher = await connect(gateway)
    for name in [topic] * 7 + ["json"] * 3:
        await publisher.publish(name, "text", 1)
    expected = {"missing_topic": 7, "oversize": 0, "hook_failure": 3, "retention": 0}

    def dropped():
        return {reason: metric(f'dropped_records_total{{reason="{reason}"}}') for reason in expected}

    await eventually(lambda: dropped() == expected, "the drops are counted", TIMEOUT)
    with closing(StateReader(clustered.kafka, clustered.topics.states)) as states:
        await eventually(
            lambda: [state.dropped for state, _ in states.view.routers()] == [expected],
            "and reported",
            TIMEOUT,
        )


def forked_from(clustered: Stack) -> dict[str, list[str]]:
    """By module, the paths of the Python processes that executors have started to fork others from."""
    found: dict[str, list[str]] = {}
    for worker in ("spark-worker1", "spark-worker2"):
        for process in psutil.Process(clustered.pid(worker)).children(recursive=True):
            try:
                command, path = process.cmdline(), process.environ().get("PYTHONPATH", "")
            except psutil.NoSuchProcess:
                continue
            if command[1:2] == ["-m"]:
                found[command[2]] = path.split(":")
    return found


async def test_executors_import_from_the_shipped_wheel(clustered: Stack, connect, topic) -> None:
    """The wheel, and nothing of this clone."""
    device = await connect(clustered.mqtt[0], **PERSISTENT)
    await device.subscribe(topic, qos=1)
    async with asyncio.timeout(TIMEOUT):
        while "sinks.daemon" not in forked_from(clustered):  # The driver folds a small batch itself.
            await asyncio.gather(*(device.publish(topic) for _ in range(20)))
            await device.take(20, TIMEOUT)
    for path in forked_from(clustered).values():
        assert [folder for folder in path if folder.endswith(".whl") and "/" not in folder]
        assert str(SOURCE) not in path


async def test_delivery_survives_killing_spark_processes(
    clustered: Stack, connect: Connecting, topic: str, client_id: str
) -> None:
    """Killing a worker also kills its executor in mid-task."""
    [gateway] = clustered.mqtt
    publisher, live = await connect(gateway), await connect(gateway)
    persistent = await connect(gateway, client_id=client_id, **PERSISTENT)
    await live.subscribe(f"{topic}/+")
    await persistent.subscribe(f"{topic}/#")
    count, came = 0, {live: list[str](), persistent: list[str]()}
    for part in KILLED:
        restarts, is_back = clustered.kill(part), asyncio.Event()
        flow = asyncio.create_task(publish_until(publisher, f"{topic}/x", count, is_back))
        await asyncio.to_thread(clustered.wait_restarted, part, restarts, TIMEOUT)
        is_back.set()
        count = await flow
        # Routing must resume after each kill.
        for subscriber in (live, persistent):
            came[subscriber] += await subscriber.payloads(count - len(came[subscriber]), TIMEOUT)
    await publisher.publish(f"{topic}/x", "end", 2)
    for subscriber, payloads in came.items():
        payloads += await subscriber.payloads(1, TIMEOUT)
        assert payloads == [*map(str, range(count)), "end"]


async def publish_until(publisher: Peer, topic: str, count: int, until: asyncio.Event) -> int:
    """Number messages, each acknowledged before the next, until something is done; returns how many there are now."""
    while not until.is_set():
        await publisher.publish(topic, str(count), 2)
        count += 1
        await asyncio.sleep(0.02)  # Full speed would take the CPU from the JVMs that are restarting.
    return count


async def test_the_sink_runs_on_the_cluster(
    clustered: Stack, connect: Connecting, topic: str, client_id: str
) -> None:
    [gateway] = clustered.mqtt
    publisher, persistent = await connect(gateway), await connect(gateway, client_id=client_id, **PERSISTENT)
    await persistent.subscribe(topic)
    persistent.client.drop()
    for number in range(FOR_THE_STORE):
        await publisher.publish(topic, str(number), 2)
    assert clustered.store is not None
    with closing(open_store(clustered.store)) as store:
        partition = partition_of(client_id.encode(), PERSISTED_PARTITIONS)
        await eventually(
            lambda: len(store.backlog(partition, client_id).messages) == FOR_THE_STORE, "stored", TIMEOUT
        )
    back = await connect(gateway, client_id=client_id, **PERSISTENT)
    assert await back.payloads(FOR_THE_STORE) == [str(number) for number in range(FOR_THE_STORE)]
