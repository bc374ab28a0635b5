"""Dead letters are listed, read and resent, by the command and the API."""

import asyncio
import json
import subprocess
import sys
from contextlib import closing

import pytest

from admin.api.routes import dead_letters as routes
from admin.cluster.cluster import ClusterSettings, open_cluster
from admin.cluster.dead_letters import DeadLetter, DeadLetters
from edge.mqtt.properties import Properties
from sluicemq.contracts import integration_session
from sluicemq.contracts.dead_letter import Document
from sluicemq.identity.audit import AuditTrail
from sluicemq.identity.database import open_database
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.writing import Record, Writer
from tests.edge.integrations.systems import HttpEndpoint, OtherBroker, integrating, url
from tests.live.peers import eventually

pytestmark = [pytest.mark.integration, pytest.mark.only_real("HTTP and other programs")]


@pytest.fixture
def command(stack):
    async def run(*arguments, status=0):
        words = [
            sys.executable,
            "-m",
            "sluicemq",
            "dead-letters",
            *map(str, arguments),
            "--kafka",
            stack.kafka,
        ]
        done = await asyncio.to_thread(subprocess.run, words, capture_output=True, text=True, timeout=120)
        assert done.returncode == status, done.stderr
        return done.stdout or done.stderr

    return run


async def listed(command, name, *flags):
    return [json.loads(line) for line in (await command("list", name, "--json", *flags)).splitlines()]


def route_again(stack, name):
    """Repeat an integration's dead letters, as a router does that starts again from an earlier position."""
    topic = stack.topics.application(integration_session.dead_letters_client_id(name))
    records = list(RangeReader(stack.kafka).records(topic, 0, 0, Offsets(stack.kafka).end(topic)))
    Writer(stack.kafka).write_all(
        Record(topic, record.key(), record.value(), record.headers()) for record in records
    )


async def test_a_resend_keeps_the_message_and_reaches_nobody_else(
    stack, connect, topic, unique, tmp_path, command
):
    name, peer, database = (
        unique("letters"),
        await connect(stack.mqtt[0]),
        f"sqlite:///{tmp_path}/identity.db",
    )
    assert "no dead letters are kept" in await command("list", name, status=1)
    with HttpEndpoint(lambda _request: 400) as endpoint:
        text = f'[webhook.{name}]\nfilters = "{topic}"\nurl = "{endpoint.url}"'
        async with integrating(tmp_path, stack.mqtt[1], text) as stats:
            properties = Properties(content_type="text/plain", user_properties=(("a", "1"),))
            await peer.publish(topic, "\x1b[31m", properties=properties)
            await peer.publish(topic, b"\xff" * 1_000_000)  # its letter has two parts
            await eventually(lambda: stats.dead_letters == 2, "the dead letters")
        await peer.subscribe(topic, f"$integrations/{name}/#", qos=1)
        while len(letters := await listed(command, name, "--limit=5")) < 2:
            pass  # the router is a moment behind
        refused = endpoint.documents(400)
        assert [(letter["id"], "answered 400" in letter["error"]) for letter in letters] == [
            (message["id"], True) for message in refused
        ]
        assert await listed(command, name, "--scan", "--from=1h") == [
            letter | {"offset": None, "diverted_at_ms": pytest.approx(letter["diverted_at_ms"], abs=60_000)}
            for letter in letters
        ]
        shown = await command("show", name, letters[0]["offset"])
        assert json.loads(shown).items() >= refused[0].items()
        assert "\x1b" not in shown

        assert "Choose the dead letters" in await command("resend", name, status=2)
        assert "Queued 2 messages" in await command("resend", name, "--all", "--database", database)
        endpoint.answer = lambda _request: 200
        async with integrating(tmp_path, stack.mqtt[-1], text):
            await eventually(lambda: len(endpoint.documents()) == 2, "the resent messages")
            await peer.publish(f"$integrations/{name}/resent", "forged")
            await peer.publish(topic, "last")
            await eventually(lambda: len(endpoint.documents()) == 3, "the next message")
    assert endpoint.documents()[:2] == refused
    assert endpoint.documents()[2]["payload"] == "last"
    assert sorted(await peer.payloads(2)) == ["forged", "last"]
    with closing(open_database(database)) as opened:
        [entry] = AuditTrail(opened, 1).entries()
    assert (entry.summary, entry.details["ids"]) == (
        f"Resent 2 dead letters of {name}",
        [message["id"] for message in refused],
    )


@pytest.mark.long
async def test_the_api_pages_and_resends_any_number(stack, connect, topic, unique, tmp_path, monkeypatch):
    monkeypatch.setattr(routes, "MOST_RESENT", 1_000)
    name, peer, numbers = (
        unique("many"),
        await connect(stack.mqtt[0]),
        [str(number) for number in range(2_300)],
    )

    def all_pages():
        items, before = [], None
        while True:
            page = routes.list_dead_letters(name, None, cluster, before, 1_000)
            items, before = items + page.items, page.next_before
            if before is None:
                return items

    def resend_all():
        count, remaining = 0, routes.OffsetRange()
        while remaining:
            answer = routes.resend_dead_letters(name, remaining, None, cluster)
            count, remaining = count + answer.count, answer.remaining
        return count

    with (
        HttpEndpoint(lambda _request: 409) as endpoint,
        open_cluster(ClusterSettings(stack.kafka)) as cluster,
    ):
        text = f'[webhook.{name}]\nfilters = "{topic}"\nurl = "{endpoint.url}"\nbatch_size = 100'
        async with integrating(tmp_path, stack.mqtt[1], text) as stats:
            await asyncio.gather(*(peer.publish(topic, number) for number in numbers))
            await eventually(lambda: stats.dead_letters == len(numbers), "the dead letters", 120)
            await eventually(lambda: len(all_pages()) == len(numbers), "the list")
            await asyncio.to_thread(route_again, stack, name)
            assert len(all_pages()) == len(numbers)
            newest = routes.read_dead_letter(name, all_pages()[0].offset, None, cluster)
            assert (newest.payload.text, newest.topic) == (numbers[-1], topic)
            endpoint.answer = lambda _request: 200
            assert await asyncio.to_thread(resend_all) == len(numbers)
            await eventually(lambda: stats.forwarded == len(numbers), "the resent messages")
        assert [document["payload"] for document in endpoint.documents()] == numbers
        assert [document["id"] for document in endpoint.documents()] == [
            letter.id for letter in reversed(all_pages())
        ]


async def test_a_bridge_resends_in_the_letters_direction_also_for_those_of_0_3_0(
    stack, connect, topic, unique, tmp_path
):
    name, ours = unique("both"), await connect(stack.mqtt[0])
    await ours.subscribe(topic, qos=1)
    async with OtherBroker("mosquitto", tmp_path) as remote:
        await (theirs := await connect(remote.address)).subscribe(topic, qos=1)
        text = f"""[bridge.{name}]
            url = "{url(remote.address)}"
            topics = [{{ filter = "{topic}", direction = "both" }}]"""
        cases = [
            ("a", "in", ""),
            ("b", "out", ""),
            ("c", None, url(stack.mqtt[1])),
            ("d", None, url(remote.address)),
        ]
        letters = [
            DeadLetter(
                0, 0, Document(id, 0, topic, 1, False, id, error=f"{broker} answered", direction=direction)
            )
            for id, direction, broker in cases
        ]
        async with integrating(tmp_path, stack.mqtt[1], text):
            await asyncio.to_thread(DeadLetters(stack.kafka, stack.topics, name).resend, letters)
            assert (await ours.payloads(2), await theirs.payloads(2)) == (["a", "c"], ["b", "d"])
