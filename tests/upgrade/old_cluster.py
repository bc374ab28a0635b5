"""Has an earlier release store every kind of data that it knows, in a single run of its stack."""

import sqlite3
from contextlib import closing, suppress
from dataclasses import dataclass, field
from pathlib import Path

import pyarrow.parquet
import redis

from edge.mqtt.packets import Publish, PubRec, PubRel
from tests.edge.integrations.systems import HttpEndpoint, written
from tests.live.peers import eventually
from tests.upgrade.clients import (
    APPLICATION,
    DEVICE,
    PACKET_ID,
    Burst,
    Exchanges,
    Queues,
    Timers,
    publish,
    session,
    visit,
)

PASSWORD = b"secret"
TENANT = {"user_name": "acme", "password": PASSWORD}
SINK_SECONDS = 240
"""A Spark job has to start, and the archive commits once a minute."""


@dataclass
class Stored:
    """A release's files, and what its clients know."""

    folder: Path
    has_sql_sessions: bool
    logins: dict[str, bool] = field(default_factory=dict)
    """Whether each user name with `PASSWORD` is enabled."""
    queued: list[str] = field(default_factory=lambda: list(Queues.FIRST))
    """All that was acknowledged on the topic of `Queues`."""
    earlier: tuple[Exchanges, Timers] = field(default_factory=lambda: (Exchanges("open1"), Timers("due1")))
    """From before a restart of the gateway. A backup has these."""
    last: tuple[Exchanges, Timers] = field(default_factory=lambda: (Exchanges("open2"), Timers("due2")))
    """Of the clients that were connected at the end."""

    def url(self, name):
        return f"sqlite:///{self.folder}/{name}.db"

    @property
    def options(self):
        """The `StackOptions` that every release has, without `data`."""
        return {
            "gateways": 1,
            "partitions": 2,
            "gateway_settings": {
                "SLUICEMQ_AUTH_PROVIDERS": "basic",
                "SLUICEMQ_DATABASE": self.url("identity"),
            },
            "store": self.url("sessions") if self.has_sql_sessions else None,
            "message_store": self.url("messages"),
            "archive": str(self.folder / "archive"),
        }

    def integrations(self, endpoint):
        """A file with a webhook for the topic of `Queues`."""
        webhook = f'[webhook.hook]\nfilters = ["{Queues.TOPIC}"]\nurl = "{endpoint.url}"'
        return written(self.folder, f'[broker]\nusername = "{APPLICATION}"\n{webhook}')


async def store_everything(release, folder, *, is_killed, has_sql_sessions):
    """Use the release's stack, and end it with SIGKILL or SIGTERM."""
    stored = Stored(folder, has_sql_sessions)
    _add_credentials(release, stored)
    with HttpEndpoint(lambda _request: 503) as unavailable:
        options = stored.options
        if release.has("spool"):
            options["spool"] = folder / "spool"
        if release.has("integrations"):
            options["integrations"] = stored.integrations(unavailable)
        with release.stack(folder / "data", **options) as old:
            await _fill_queues(release, old, stored)
            await _back_up(release, old, stored)
            await _end(old, stored, old.freeze if is_killed else old.stop)
            if is_killed:
                old.kill()
    return stored


def _add_credentials(release, stored):
    def credentials(*arguments):
        release.command(
            "credentials", *arguments, "--database", stored.url("identity"), input=PASSWORD.decode()
        )

    def add(name, *options, is_enabled=True):
        credentials("add", name, "--username", name, "--password-stdin", *options)
        if not is_enabled:
            credentials("disable", name)
        stored.logins[name] = is_enabled

    for name in (DEVICE, APPLICATION):
        credentials("add", name, "--username", name, "--no-password", "--client-type", name)
    add("pump")
    if release.has("disabled credentials"):
        add("retired", is_enabled=False)
    if release.has("tenants"):
        add("acme", "--mount-point=acme")
        add("globex", "--mount-point=globex", is_enabled=False)


async def _fill_queues(release, old, stored):
    gateway = old.mqtt[0]
    release.command("share", "create", Queues.TOPIC, "--partitions=1", "--kafka", old.kafka)
    await Queues.fill(gateway)
    if release.has("tenants"):
        async with session(gateway, "sleeper", **TENANT) as sleeper, visit(gateway, **TENANT) as publisher:
            await sleeper.subscribe(Queues.TOPIC)
            await sleeper.leave()
            await publish(publisher, Queues.TOPIC, ["of the tenant"])
    # The current code would refuse to open these stores.
    await eventually(lambda: _has_queue(old, stored), "the session store has a queue", SINK_SECONDS)
    await eventually(
        lambda: _has_rows(stored.folder / "messages.db", "message"), "stored messages", SINK_SECONDS
    )
    await eventually(lambda: _is_archived(stored.folder / "archive"), "archived messages", SINK_SECONDS)


async def _back_up(release, old, stored):
    """A backup is exact while the gateways are stopped."""
    gateway = old.mqtt[0]
    exchanges, timers = stored.earlier
    async with exchanges.open(gateway), timers.set(gateway):
        for address in reversed(old.mqtt):
            old.stop(address.node)
    if release.has("backup"):
        sources = ["--kafka", old.kafka, "--store", old.store, "--database", stored.url("identity")]
        release.command("backup", stored.folder / "backup", *sources)
    for address in old.mqtt:
        old.start(address.node)


async def _end(old, stored, halt):
    """Halt one stage after the other, so that acknowledged messages are left in front of each."""

    async def leave(publisher, payload, qos=2):
        await publish(publisher, Queues.TOPIC, [payload], qos)
        stored.queued.append(payload)

    def halt_those_of(*parts):
        for part in parts:
            if part in old.parts:
                halt(part)

    gateway, nearest = old.mqtt[0], old.mqtt[-1]
    exchanges, timers = stored.last
    async with (
        exchanges.open(gateway),
        Burst.prepare(gateway) as sender,
        session(nearest, Queues.PUBLISHER) as publisher,
        visit(nearest) as remote,
    ):
        halt_those_of("integrations", "sink")
        await leave(publisher, "not stored")
        async with timers.set(gateway):
            halt("router")
            publisher.raw.send(Publish(Queues.TOPIC, b"not routed", 2, packet_id=PACKET_ID))
            assert await publisher.next() == PubRec(PACKET_ID)
            stored.queued.append("not routed")
            await Burst.begin(sender)
            halt(gateway.node)
        if "edge1" in old.parts:
            publisher.raw.send(PubRel(PACKET_ID))
            await leave(remote, "in the uplink")
            await leave(remote, "also in the uplink", 1)
            halt("kafka")
            await leave(remote, "in the spool")
            await leave(remote, "also in the spool", 1)
            halt("edge1")


def _has_queue(old, stored):
    if stored.has_sql_sessions:
        return _has_rows(stored.folder / "sessions.db", "persisted_message WHERE client_id = 'sleeper'")
    with redis.from_url(old.store) as client:
        return bool(client.keys("*:messages:sleeper"))


def _has_rows(database, rows):
    with closing(sqlite3.connect(database)) as connection, suppress(sqlite3.OperationalError):  # no table yet
        return connection.execute(f"SELECT 1 FROM {rows}").fetchone()  # noqa: S608


def _is_archived(archive):
    """Whether a committed file has a message of the queues."""
    commits = "".join(file.read_text() for file in archive.glob("_spark_metadata/[0-9]*"))
    files = [file for file in archive.glob("date=*/hour=*/*.parquet") if file.name in commits]
    keys = (pyarrow.parquet.ParquetFile(file).read(["key"])["key"].to_pylist() for file in files)
    return any(Queues.TOPIC.encode() in some for some in keys)
