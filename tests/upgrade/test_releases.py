"""I33: everything that a release has stored continues in this one, after SIGTERM or SIGKILL."""

import asyncio
import os
import re
import signal
import subprocess
import sys
from contextlib import closing, contextmanager
from dataclasses import replace

import pytest

import sluicemq.spark as mqtt
from admin.stack import valkey
from admin.stack.data_folder import locked_data_folder
from admin.stack.embedded import StackOptions, embedded_stack
from admin.stack.kafka import running_kafka
from admin.stack.ports import LOOPBACK, free_ports
from admin.upgrade.data_folder import router_checkpoint
from sluicemq.stores.messages import MessageRange, MessageStore
from tests.edge.integrations.systems import HttpEndpoint
from tests.live.peers import eventually
from tests.spark_session import spark_session
from tests.stacks import disposable_stack
from tests.upgrade.clients import Burst, Queues, is_accepted, publish, session, visit
from tests.upgrade.old_cluster import PASSWORD, SINK_SECONDS, TENANT, Stored, store_everything
from tests.upgrade.release import LATEST, RELEASES, Release

pytestmark = [pytest.mark.system, pytest.mark.timeout(1200)]

SLUICEMQ = [sys.executable, "-m", "sluicemq"]
CASES = [
    pytest.param(commit, end, marks=() if (commit, end) == (LATEST, "killed") else pytest.mark.long)
    for commit in RELEASES
    for end in ("killed", "stopped")
]


@pytest.fixture(scope="module")
def spark(tmp_path_factory):
    with spark_session(tmp_path_factory.mktemp("spark")) as session:
        yield session


@pytest.mark.parametrize(("commit", "end"), CASES)
async def test_everything_continues(tmp_path, spark, commit, end):
    """A killed stack has its sessions in Valkey, and a stopped one in SQLite, so each release uses both."""
    release = Release(commit)
    stored = await store_everything(
        release, tmp_path, is_killed=end == "killed", has_sql_sessions=end == "stopped"
    )
    await check_continuation(release, stored, spark)


async def check_continuation(release, stored, spark):
    with running_servers(stored) as (kafka, store, checkpoint):
        check_refusal(kafka, store)
        kill_upgrade_halfway(stored, kafka, store, checkpoint)
        check_refusal(kafka, store)

    with HttpEndpoint() as webhook, embedded_stack(current_options(release, stored, webhook)) as stack:
        gateway = stack.mqtt[0]
        await check_clients(release, stored, gateway, stored.queued)
        exchanges, timers = stored.last
        await exchanges.finish(gateway)
        await Burst.finish(gateway)
        await timers.check(gateway)
        everything = [*stored.queued, "new"]
        if release.has("integrations"):
            await eventually(lambda: "new" in posted(webhook), "the webhook has caught up")
            assert posted(webhook) == everything
        await eventually(lambda: "new" in stored_messages(stored), "the sink has caught up", SINK_SECONDS)
        assert stored_messages(stored) == everything
        assert [part for part in stack.supervisor.names if stack.restarts(part)] == []

        stack.stop_data_path()
        stack.supervisor.stop_part("sink")  # It commits the archive.
        archived = mqtt.read(spark, Queues.TOPIC, archive=stored.options["archive"]).orderBy("offset")
        assert [bytes(row.payload).decode() for row in archived.select("payload").collect()] == everything
        if release.has("backup"):
            await check_backup(release, stored, stack.connection)


@contextmanager
def running_servers(stored):
    """Run only the current Kafka and Valkey on the data. Yield their addresses, and any checkpoint of the router."""
    with (
        locked_data_folder(stored.folder / "data") as data,
        running_kafka(data.kafka) as (broker, supervisor),
    ):
        store = stored.options["store"]
        if store is None:
            server = valkey.ValkeyServer(data.valkey, *free_ports(1))
            supervisor.start(server.prepare())
            supervisor.wait_for("valkey", valkey.STARTED, valkey.SECONDS_TO_START)
            store = server.url
        yield broker.bootstrap, store, router_checkpoint(data.path)


def check_refusal(kafka, store):
    [port] = free_ports(1)
    command = [*SLUICEMQ, "gateway", "--node=gw1", f"--kafka={kafka}", f"--listen={LOOPBACK}:{port}"]
    done = subprocess.run(
        command, env=os.environ | {"SLUICEMQ_STORE": store}, capture_output=True, text=True, timeout=120
    )
    assert done.returncode
    assert "`sluicemq cluster upgrade" in " ".join(done.stderr.split()), done.stderr


def kill_upgrade_halfway(stored, kafka, store, checkpoint):
    command = [*SLUICEMQ, "cluster", "upgrade", f"--kafka={kafka}", f"--store={store}"]
    command += [f"--database={stored.url('identity')}", f"--message-store={stored.url('messages')}"]
    if checkpoint.exists():
        command.append(f"--router-checkpoint={checkpoint}")
    shown = ""
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as upgrade:
        for line in upgrade.stdout:
            shown += line
            if (step := re.match(r"Step (\d+) of (\d+)", line)) and int(step[1]) > int(step[2]) / 2 + 1:
                upgrade.kill()
    assert upgrade.returncode == -signal.SIGKILL, shown


def current_options(release, stored, webhook):
    """`sluicemq up` on the release's folder, which runs the upgrade again."""

    def with_spool(part):
        spool = ["--spool", str(stored.folder / "spool")] if part.name == "edge1" else []
        return replace(part, command=[*part.command, *spool])

    return StackOptions(
        stored.folder / "data",
        database=stored.url("identity"),
        edges=int(release.has("spool")),
        customize=with_spool,
        integrations=stored.integrations(webhook) if release.has("integrations") else None,
        **stored.options,
    )


async def check_clients(release, stored, gateway, queued):
    """What both the data folder and the backup have."""
    for user_name, is_enabled in stored.logins.items():
        assert await is_accepted(gateway, user_name, PASSWORD) == is_enabled, user_name
        assert not await is_accepted(gateway, user_name, b"wrong"), user_name
    await Queues.check(gateway, queued)
    if release.has("tenants"):
        async with session(gateway, "sleeper", **TENANT) as sleeper, visit(gateway) as backend:
            await publish(backend, f"acme/{Queues.TOPIC}", ["for the tenant"])
            assert await sleeper.take(2) == ["of the tenant", "for the tenant"]
    exchanges, timers = stored.earlier
    await exchanges.finish(gateway)
    await timers.check(gateway)


async def check_backup(release, stored, kafka):
    """Restore it under another prefix, with other stores and another number of partitions."""
    copy = Stored(stored.folder / "copy", has_sql_sessions=not stored.has_sql_sessions)
    copy.folder.mkdir()
    target = [f"--kafka={kafka.bootstrap}", "--topic-prefix=copy", "--partitions=1"]
    command = [*SLUICEMQ, "restore", stored.folder / "backup", *target, f"--database={copy.url('identity')}"]
    await asyncio.to_thread(subprocess.run, command, check=True)
    options = copy.options | {"partitions": 1, "archive": None, "message_store": None}
    with disposable_stack(
        StackOptions(copy.folder / "data", kafka=kafka, topic_prefix="copy", **options)
    ) as stack:
        await check_clients(release, stored, stack.mqtt[0], Queues.FIRST)


def posted(webhook):
    return [document["payload"] for document in webhook.documents()]


def stored_messages(stored):
    with closing(MessageStore(stored.url("messages"))) as store:
        return [message.payload.decode() for message in store.find(MessageRange(Queues.TOPIC))]
