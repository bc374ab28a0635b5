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
from tests.edge.integrations.systems import HttpEndpoint, Link, OtherBroker, integrating, url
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
                assert [(message.payload, message.qos) for message in await peer.take()] == [(b"same", qos)]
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


@pytest.mark.parametrize("settings", ["", "max_disconnects = 2"])
async def test_a_message_that_closes_the_connection_is_diverted(tmp_path, local, ours, connect, settings):
    async with OtherBroker("nats-server", tmp_path) as remote:
        theirs = await connect(remote.address, ProtocolVersion.V3_1_1)
        await theirs.subscribe("a/+", qos=1)
        async with integrating(
            tmp_path, local, bridge(remote, f"{V3}\n{settings}", 'filter = "a/+"')
        ) as stats:
            for level in "first", "no spaces", "last":
                await ours.publish(f"a/{level}", level)
            assert set(await theirs.payloads_until("last")) == {"first"}
            assert json.loads((await ours.payloads())[0])["payload"] == "no spaces"
            assert [refusal.name for refusal in stats.record("w", 1).refused] == ["topic 'a/no spaces'"]


@pytest.mark.parametrize("settings", ["", V3])
async def test_a_shared_subscription_and_single_topics_are_renamed(
    tmp_path, local, remote, ours, connect, settings
):
    topics = """filter = "#", direction = "in", remote_prefix = "$share/g/there/", local_prefix = "here/" },
        { filter = "a/temp", remote_topic = "b/t1", direction = "both" """
    theirs = await connect(remote.address)
    await theirs.subscribe("b/#")
    await ours.subscribe("here/#", "a/#", no_local=True)
    async with integrating(tmp_path, local, bridge(remote, settings, topics)):
        for topic in "a/temp/below", "a/temp":
            await ours.publish(topic)
        assert [message.topic for message in await theirs.take()] == ["b/t1"]
        for topic in "there/x", "b/t1":
            await theirs.publish(topic)
        assert [message.topic for message in await ours.take(2)] == ["here/x", "a/temp"]


@pytest.mark.parametrize("settings", ["", V3])
@pytest.mark.parametrize("topics", [BOTH, BOTH.replace("both", "out")])
async def test_retained_values_return_to_a_remote_that_restarts_empty(
    tmp_path, local, ours, connect, settings, topics
):
    values = {f"there/{number}": b"old" for number in range(20)}
    for topic, value in values.items():
        await ours.publish(topic.replace("there", "here"), value, retain=True)
    async with (
        OtherBroker("mosquitto", tmp_path, "allow_anonymous true\npersistence false") as remote,
        integrating(tmp_path, local, bridge(remote, settings, topics)) as stats,
    ):
        await eventually(lambda: stats.forwarded == 20, "the first values")
        await remote.stop()
        await ours.publish("here/7", "new", retain=True)
        await remote.start()
        await eventually(lambda: stats.forwarded >= 41, "the values again")
        await (theirs := await connect(remote.address)).subscribe("there/#")
        assert {message.topic: message.payload for message in await theirs.take(20)} == values | {
            "there/7": b"new"
        }


async def test_retain_can_be_cleared_for_a_remote_that_disconnects_on_it(tmp_path, local, ours, connect):
    async with (
        OtherBroker("mosquitto", tmp_path, "allow_anonymous true\nretain_available false") as remote,
        integrating(tmp_path, local, bridge(remote, f'{V3}\nretain = false\nstate_topic = "state"')) as stats,
    ):
        await (theirs := await connect(remote.address)).subscribe("there/#")
        await ours.publish("here/a", "value", retain=True)
        assert (await theirs.payloads(), stats.last_error) == (["value"], None)


@pytest.mark.parametrize("settings", ["", V3])
async def test_both_brokers_have_the_state_of_the_link(tmp_path, local, remote, ours, connect, settings):
    await (theirs := await connect(remote.address)).subscribe("there")
    await ours.subscribe("here")
    settings += '\nstate_topic = "there"\nlocal_state_topic = "here"'
    async with Link(remote.address) as link:
        async with integrating(tmp_path, local, bridge(link, settings, 'filter = "a"')):
            assert (await theirs.payloads(), await ours.payloads(2)) == (["1"], ["0", "1"])
            link.mend()  # without a DISCONNECT
            assert (await theirs.payloads(2), await ours.payloads(2)) == (["0", "1"], ["0", "1"])
        assert (await theirs.payloads(), await ours.payloads()) == (["0"], ["0"])
    await (late := await connect(remote.address)).subscribe("there")
    assert await late.payloads() == ["0"]


@pytest.mark.parametrize("scheme", ["ws", "wss"])
async def test_websocket(tmp_path, local, ours, connect, scheme):
    files, [port] = write_certificates(tmp_path), free_ports(1)
    listener = f"allow_anonymous true\nlistener {port} 127.0.0.1\nprotocol websockets\nsocket_domain ipv4\n"
    text = f'[bridge.b]\nurl = "{scheme}://127.0.0.1:{port}/mqtt?key=hidden"\ntopics = [{{ {BOTH} }}]\n'
    if scheme == "wss":
        listener += f"cafile {files.authority}\ncertfile {files.broker}\nkeyfile {files.broker}"
        text += 'ca_file = "authority.pem"'
    async with (
        OtherBroker("mosquitto", tmp_path, listener) as remote,
        integrating(tmp_path, local, text) as stats,
    ):
        await eventually(lambda: stats.role == "running", "the connection")
        theirs, payloads = await connect(remote.address), ["small", "x" * 300_000, "last"]
        for publisher, source, subscriber, target in (
            (ours, "here/1", theirs, "there/1"),
            (theirs, "there/2", ours, "here/2"),
        ):
            await subscriber.subscribe(target)
            await asyncio.gather(*(publisher.publish(source, payload) for payload in payloads))
            assert await subscriber.payloads(3) == payloads
    assert "hidden" not in repr(stats.record("w", 1))


async def test_a_server_without_websocket_is_explained(tmp_path, local):
    with HttpEndpoint() as endpoint:
        text = f'[bridge.b]\nurl = "{endpoint.url.replace("http", "ws")}"\ntopics = [{{ filter = "a" }}]'
        async with integrating(tmp_path, local, text) as stats:
            assert "has no MQTT over WebSocket" in stats.last_error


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
        # On a busy machine, the short keep-alive can end the next connection too, and its messages are repeated.
        arrived = {}
        while len(arrived) < 40:
            [message] = await theirs.take(1)
            arrived[message.topic] = None
        assert list(arrived) == [f"there/{number}" for number in range(40)]
        await eventually(lambda: stats.state == "running", "the recovery is reported")
