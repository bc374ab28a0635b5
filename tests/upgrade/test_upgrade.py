"""The data and backups of earlier releases continue, and the first one's gateways work beside the current ones."""

import asyncio
import sqlite3
import subprocess
import sys
from contextlib import asynccontextmanager, closing, suppress
from itertools import count

import pytest

from admin.cluster.cluster import ClusterSettings, open_cluster
from admin.cluster.differences import differences, running_values
from admin.stack.embedded import StackOptions, embedded_stack
from bench.stacks import extra_gateways
from edge.mqtt.packets import Will
from edge.mqtt.properties import Properties
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.contracts.cluster_settings import STORE
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.state_record import SESSION_SINK
from sluicemq.kafka_io.topics import partition_count
from tests.live.device import device, publish_all
from tests.live.peers import eventually, within
from tests.upgrade.release import FIFTH, FIRST, FOURTH, LATEST, SECOND, THIRD, Release
from tests.upgrade.sessions import (
    QUEUED,
    SETTINGS,
    finish_exchanges,
    leave_exchanges_open,
    peer,
    queue_messages,
    receive_queued,
    wait_until_stored,
)

pytestmark = [pytest.mark.system, pytest.mark.timeout(600)]


@pytest.mark.long
async def test_upgrade_from_the_first_release(tmp_path, monkeypatch):
    monkeypatch.setattr(
        "admin.stack.stack_settings._is_upgrade_due", lambda _: False
    )  # an old node joins later
    release, data = Release(FIRST, tmp_path / "release", SETTINGS), tmp_path / "data"
    with release.stack(data) as first:
        [old] = first.mqtt
        open_deliveries = await leave_exchanges_open(old)
        await queue_messages(old)
        await wait_until_stored(first.store, QUEUED)

    with embedded_stack(StackOptions(data, gateways=1, gateway_settings=SETTINGS)) as stack:
        [new] = stack.mqtt
        await finish_exchanges(new, *open_deliveries)
        await receive_queued(new, QUEUED)

        roamers = one_client_per_partition(stack)
        with release.gateway("gw2", stack) as old:
            for here, there in ((old, new), (new, old)):
                await exchange_messages(here, there)
                await asyncio.gather(*(move_session(name, here, there) for name in roamers))
            async with peer(old) as publisher:
                await publish_all(publisher, "queue", ["last"], 2)
        await wait_until_stored(stack.store, ["last"])

        with extra_gateways(stack, ["gw2"], settings=SETTINGS) as (replaced,):
            await receive_queued(replaced, ["last"])
            with extra_gateways(stack, ["edge1"], "edge", settings=SETTINGS) as (edge,):
                await asyncio.gather(*(move_session(name, replaced, edge) for name in roamers))
        with open_cluster(ClusterSettings(stack.kafka)) as cluster:
            view = cluster.states.view
            expected = {view.settings.get(STORE).value: ["gw1", SESSION_SINK]}
            await eventually(lambda: running_values(view, STORE) == expected, "all report the recorded store")
            assert not list(differences(view))
        assert [part for part in stack.supervisor.names if stack.restarts(part)] == []


@pytest.mark.parametrize(
    "commit",
    [LATEST, *(pytest.param(release, marks=pytest.mark.long) for release in (FIFTH, FOURTH, SECOND))],
)
async def test_a_stopped_stack_continues_with_its_sql_stores(tmp_path, commit):
    async with used_stack(Release(commit, tmp_path / "release", SETTINGS), tmp_path) as (_, open_deliveries):
        pass
    with current_stack(tmp_path) as stack:
        await check_continuation(stack, tmp_path, open_deliveries, 24)


@pytest.mark.long
async def test_the_third_release_continues_from_its_data_and_from_its_backup(tmp_path):
    release = Release(THIRD, tmp_path / "release", SETTINGS)
    saved, copy = tmp_path / "saved", tmp_path / "copy"
    async with used_stack(release, tmp_path, partitions=1) as (old, open_deliveries):
        old.stop_part("gw1")  # for an exact backup
        release.command(
            "backup", saved, "--kafka", old.kafka, "--store", old.store, database_option(tmp_path)
        )

    with current_stack(tmp_path) as stack:
        await check_continuation(stack, tmp_path, open_deliveries, 24)
        for part in ("gw1", "sink", "router"):  # The copy needs only its Kafka.
            stack.supervisor.stop_part(part)
        copy.mkdir()
        target = ["--kafka", stack.kafka, "--topic-prefix=copy", "--partitions=2", database_option(copy)]
        sluicemq("restore", saved, *target)
        with current_stack(copy, kafka=stack.connection, topic_prefix="copy") as restored:
            await check_continuation(restored, copy, open_deliveries, 1)  # A backup has no message store.


@asynccontextmanager
async def used_stack(release, folder, **options):
    """Yield an earlier release's stack with data in each SQL store, and the open deliveries."""
    release.command(
        "credentials", "add", "sensor", "--client-id=sensor", "--no-password", database_option(folder)
    )
    with release.stack(folder / "data", **sql_urls(folder), **options) as old:
        open_deliveries = await leave_exchanges_open(old.mqtt[0])
        await queue_messages(old.mqtt[0])
        # Opening the stores with the current code would migrate them under the running sinks.
        await eventually(lambda: stored_messages(folder) == 23, "the message sink has caught up", 180)
        await eventually(lambda: stored_queue(folder) == len(QUEUED), "the sink has stored the queue", 180)
        yield old, open_deliveries


def current_stack(folder, **options):
    return embedded_stack(
        StackOptions(folder / "data", gateways=1, gateway_settings=SETTINGS, **sql_urls(folder), **options)
    )


async def check_continuation(stack, folder, open_deliveries, messages):
    """Clients find what `used_stack` has left. They publish once more, and the message store then has `messages`."""
    await wait_until_stored(stack.store, QUEUED)
    await finish_exchanges(stack.mqtt[0], *open_deliveries)
    await receive_queued(stack.mqtt[0], QUEUED)
    await eventually(lambda: stored_messages(folder) == messages, "the message sink continues", 180)
    assert [part for part in stack.supervisor.names if stack.restarts(part)] == []
    assert '"sensor"' in sluicemq("credentials", "list", "--json", database_option(folder))


def sluicemq(*arguments):
    return subprocess.check_output([sys.executable, "-m", "admin", *arguments], text=True)


def sql_urls(folder):
    return {name: f"sqlite:///{folder}/{name}.db" for name in ("store", "message_store", "database")}


def database_option(folder):
    return f"--database={sql_urls(folder)['database']}"


def rows(path, query):
    with closing(sqlite3.connect(path)) as connection, suppress(sqlite3.OperationalError):  # no table yet
        return connection.execute(f"SELECT count(*) FROM {query}").fetchone()[0]  # noqa: S608


def stored_messages(folder):
    return rows(folder / "message_store.db", "message")


def stored_queue(folder):
    return rows(folder / "store.db", "persisted_message WHERE client_id = 'sleeper'")


def one_client_per_partition(stack):
    """DEVICEs whose sessions have owners of both releases, and an APPLICATION."""
    partitions = partition_count(stack.kafka, stack.topics.sessions)
    found = {}
    for name in (f"roamer{number}" for number in count()):
        found[partition_of(name.encode(), partitions)] = name
        if len(found) == partitions:
            break
    return [*found.values(), "app-roamer"]


async def exchange_messages(source, target):
    """A retained, a live, a delayed and a will message reach a clean subscriber."""
    topic = f"from/{source.node}"
    async with peer(target) as subscriber:
        async with peer(source, will=Will(topic, b"will", 1)) as publisher:
            await publisher.publish(topic, "retained", retain=True)
            await subscriber.subscribe(topic)
            await publisher.publish(topic, "live", 2)
            await publisher.publish(f"$delayed/1/{topic}", "delayed")
            assert await subscriber.payloads(3) == ["retained", "live", "delayed"]
        assert await subscriber.payloads() == ["will"]


async def move_session(client_id, here, there):
    """A persistent session receives on one gateway, is taken over on the other, and returns for its queue."""
    persistent = {"clean_start": False, "properties": Properties(session_expiry_interval=3600)}
    async with peer(there) as publisher:
        async with peer(here, client_id=client_id, **persistent) as first:
            await first.subscribe(client_id)
            await publisher.publish(client_id, "before")
            assert await first.payloads() == ["before"]
            await first.client.ping()  # The gateway has the PUBACK.
            async with device(there, client_id) as second:
                assert second.session_present
                assert await within(first.client.ended) == ReasonCode.SESSION_TAKEN_OVER
                await publisher.publish(client_id, "after", 2)
                assert await second.take(1) == ["after"]
                await second.leave()
        await publisher.publish(client_id, "offline", 2)
    async with device(here, client_id) as third:
        assert await third.take(1) == ["offline"]
        await third.leave()
