"""A bridge to real Mosquitto and NATS."""

import asyncio
import json
import subprocess
from dataclasses import replace

import pytest

from admin.stack.ports import free_ports
from bench.certificates import write_certificates
from edge.mqtt.properties import Properties
from edge.mqtt.protocol import ProtocolVersion
from tests.edge.integrations.systems import Link, OtherBroker, integrating, url
from tests.live.peers import eventually

pytestmark = pytest.mark.integration

V3 = 'version = "3.1.1"'
BOTH = 'filter = "#", direction = "both", local_prefix = "here/", remote_prefix = "there/"'


def bridge(remote, settings="", topics=BOTH):
    return f'[bridge.b]\nurl = "{url(remote.address)}"\n{settings}\ntopics = [{{ {topics} }}]'


@pytest.fixture
async def remote(tmp_path):
    async with OtherBroker("mosquitto", tmp_path) as broker:
        yield broker


@pytest.mark.parametrize(
    ("program", "settings"),
    [("mosquitto", ""), ("mosquitto", V3), ("mosquitto", f"{V3}\ntry_private = false"), ("nats-server", V3)],
)
async def test_a_tree_goes_both_ways_without_an_echo(tmp_path, local, ours, connect, program, settings):
    async with (
        OtherBroker(program, tmp_path) as remote,
        integrating(tmp_path, local, bridge(remote, settings)) as stats,
    ):
        theirs = await connect(remote.address, ProtocolVersion.V3_1_1)
        sides = {ours: "here/a", theirs: "there/a"}
        for peer, topic in sides.items():
            await peer.subscribe(topic, qos=1)
        # Equal messages from both sides, of which none may be taken for an echo.
        steps = [
            (peer, qos, retain) for qos in (0, 1) for retain in (False, True) for peer in (ours, ours, theirs)
        ]
        for publisher, qos, retain in steps:
            await publisher.publish(sides[publisher], "same", qos, retain=retain)
            for peer in sides:
                assert [(one.payload, one.qos) for one in await peer.take()] == [(b"same", qos)]
        await theirs.publish("there/a", "end")
        for peer in sides:
            assert await peer.payloads_until("end") == []
        assert stats.last_error is None


@pytest.mark.parametrize("settings", ["", V3])
async def test_retained_messages_cross_and_a_restart_keeps_the_newest(
    tmp_path, local, remote, ours, connect, settings
):
    theirs = await connect(remote.address)
    await theirs.publish("there/theirs", "before", retain=True)
    await ours.publish("here/ours", "old", retain=True)
    async with integrating(tmp_path, local, bridge(remote, settings)) as stats:
        await theirs.publish("there/live", "live", retain=True)
        await eventually(lambda: stats.forwarded == 3, "the first values")
    await ours.publish("here/ours", "new", retain=True)
    async with integrating(tmp_path, local, bridge(remote, settings)) as stats:
        await eventually(lambda: stats.forwarded >= (4 if settings else 1), "MQTT 3 sends all of them again")
    for peer, filter in (ours, "here/#"), (theirs, "there/#"):
        await peer.subscribe(filter)
        assert sorted(await peer.payloads(3)) == ["before", "live", "new"]


async def test_properties_cross_in_both_directions(tmp_path, local, remote, ours, connect):
    sent = Properties(1, 600, "text/plain", "reply", b"\0\1", user_properties=(("a", "1"), ("a", "2")))
    theirs = await connect(remote.address)
    async with integrating(tmp_path, local, bridge(remote)):
        for publisher, source, subscriber, target in (
            (ours, "here/1", theirs, "there/1"),
            (theirs, "there/2", ours, "here/2"),
        ):
            await subscriber.subscribe(target)
            await publisher.publish(source, "x", 2, properties=sent)
            [message] = await subscriber.take()
            assert 500 < message.properties.message_expiry_interval <= 600
            assert (replace(message.properties, message_expiry_interval=600), message.qos) == (sent, 1)


@pytest.mark.parametrize(
    ("password", "without", "error"),
    [
        ("right", "", None),
        ("wrong", "", "not authorized"),
        ("right", "ca_file", "certificate verify failed"),
        ("right", "cert_file", "TLS"),
    ],
)
async def test_tls_with_a_certificate_and_a_password(tmp_path, local, ours, password, without, error):
    files, [port] = write_certificates(tmp_path), free_ports(1)
    await asyncio.to_thread(
        subprocess.run, ["mosquitto_passwd", "-c", "-b", tmp_path / "passwd", "ann", "right"], check=True
    )
    (tmp_path / "secret").write_text(f"{password}\r\n", "utf-16")
    listener = f"password_file {tmp_path}/passwd\nlistener {port} 127.0.0.1\nrequire_certificate true\n"
    listener += f"cafile {files.authority}\ncertfile {files.broker}\nkeyfile {files.broker}"
    text = f"""[bridge.b]
        url = "mqtts://127.0.0.1:{port}"
        username = "ann"
        password = {{ file = "secret" }}
        ca_file = "authority.pem"
        cert_file = "client.pem"
        topics = [{{ filter = "a" }}]"""
    text = text.replace(without, "#") if without else text
    async with OtherBroker("mosquitto", tmp_path, listener), integrating(tmp_path, local, text) as stats:
        await ours.publish("a")
        if error:
            assert (stats.state, stats.forwarded) == ("retrying", 0)
            assert error in stats.last_error
        else:
            await eventually(lambda: stats.forwarded == 1, "the message")


async def test_a_broker_without_mqtt_5_is_explained(tmp_path, local):
    async with (
        OtherBroker("nats-server", tmp_path) as remote,
        integrating(tmp_path, local, bridge(remote)) as stats,
    ):
        assert 'version = "3.1.1"' in stats.last_error


async def test_what_either_side_rejects_becomes_a_dead_letter(tmp_path, local, ours, connect):
    (tmp_path / "acl").write_text("topic read #\ntopic write there/good\n")
    settings = f"allow_anonymous true\nacl_file {tmp_path}/acl"
    async with (
        OtherBroker("mosquitto", tmp_path, settings) as remote,
        integrating(tmp_path, local, bridge(remote)) as stats,
    ):
        await ours.publish("here/denied", b"\xff")
        [letter] = map(json.loads, await ours.payloads())
        assert (letter["topic"], letter["payload_base64"]) == ("here/denied", "/w==")
        assert "not authorized" in letter["error"]
        await (await connect(remote.address)).publish("there/good", large := "x" * 2_500_000)
        assert json.loads("".join(await ours.payloads(3)))["payload"] == large
        await ours.publish("here/good")
        await eventually(lambda: (stats.dead_letters, stats.forwarded) == (2, 1), "the counts")


async def test_a_message_that_closes_the_connection_waits_until_told_otherwise(
    tmp_path, local, ours, connect
):
    async with OtherBroker("nats-server", tmp_path) as remote:
        theirs = await connect(remote.address, ProtocolVersion.V3_1_1)
        await theirs.subscribe("a/+", qos=1)
        async with integrating(tmp_path, local, bridge(remote, V3, 'filter = "a/+"')) as stats:
            for level in "first", "no spaces", "last":
                await ours.publish(f"a/{level}", level)
            await eventually(lambda: "'a/no spaces'" in (stats.last_error or ""), "the error names the topic")
            assert (stats.state, stats.dead_letters) == ("retrying", 0)
        async with integrating(
            tmp_path, local, bridge(remote, f"{V3}\nmax_disconnects = 2", 'filter = "a/+"')
        ):
            assert set(await theirs.payloads_until("last")) == {"first"}
            assert json.loads((await ours.payloads())[0])["payload"] == "no spaces"


async def test_a_silent_link_is_noticed_and_large_messages_wait_with_the_broker(
    tmp_path, local, remote, ours, connect
):
    theirs = await connect(remote.address)
    await theirs.subscribe("there/#")
    async with (
        Link(remote.address) as link,
        integrating(tmp_path, local, bridge(link, "keep_alive_seconds = 2")) as stats,
    ):
        link.is_down = True
        for number in range(40):
            await ours.publish(f"here/{number}", bytes(1_000_000))
        await eventually(lambda: "pings" in (stats.last_error or ""), "the dead link is noticed")
        link.mend()
        assert [one.topic for one in await theirs.take(40)] == [f"there/{number}" for number in range(40)]
        await eventually(lambda: stats.state == "running", "the recovery is reported")
