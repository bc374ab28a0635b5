"""A spooling edge behind a relay, from its first start without Kafka to beyond its lease."""

import asyncio

import aiomqtt
import pytest

from bench.relay import KafkaRelay
from edge.mqtt.packets import Will
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.telemetry.health import Health, report
from tests.coordinator.sessions.test_cluster import join, present
from tests.edge.gateway.link.test_on_kafka import published
from tests.live.peers import V3_1_1, Peer, eventually, within

pytestmark = pytest.mark.system


def readiness(edge):
    indicators = edge.edge.indicators
    health = Health.of({**indicators.components, **indicators.dependencies})
    return report(health, health.failures(), (), 0)


async def test_clients_outlast_the_link(cluster, start, tmp_path, monkeypatch, caplog):
    monkeypatch.setattr("edge.gateway.offline.edge._STALLED", 0.5)
    gateway, near = await start("gw", application_clients="app")
    retained, fatal = gateway.coordinator.retained.view.get, []
    with KafkaRelay(cluster.kafka) as relay:
        relay.stall()
        edge, far = await start(
            "edge",
            role="edge",
            kafka=relay.bootstrap,
            lease=4,
            application_clients="app",
            spool=tmp_path / "spool",
            on_fatal=fatal.append,
        )
        async with aiomqtt.Client(
            far.host, far.port, identifier="paho", clean_session=False, timeout=60
        ) as paho:
            subscribed = asyncio.ensure_future(paho.subscribe("commands", 1))
            mover = await within(join(far, "mover", 60, clean_start=True))
            await paho.publish("t", "first", 1)
            assert await within(mover.publish("t", b"left behind", 1)) == 0
            assert not subscribed.done()
            assert readiness(edge)["status"] == readiness(edge)["checks"]["link"]["status"] == "degraded"
            relay.resume()
            await subscribed
            await paho.publish("t", "registered", 2)
        assert readiness(edge)["checks"]["link"]["status"] == "up"

        sensor = await Peer.connect(far)
        mourned = await Peer.connect(far, will=Will("wills", b"at expiry", retain=True))
        await mourned.subscribe("commands")
        # Not `commands`: the copy for a repeated SUBSCRIBE waits for a router, and none runs here.
        assert await sensor.publish("settings", "retained", retain=True) == 0
        with relay.stalled():
            in_flight = await within(Peer.connect(far, will=Will("wills", b"never")))
            returner = await within(Peer.connect(far, V3_1_1, "paho", clean_start=False))
            application = await within(Peer.connect(far, V3_1_1, "app", clean_start=False))
            assert present(returner.client)
            exactly_once = returner.client.publish("t", b"held", 2)
            mover = await within(join(far, "mover", 60, clean_start=True))
            assert await within(mover.publish("t", b"before moving", 1)) == 0
            await Peer.connect(far, client_id="dying", will=Will("wills", b"offline"))
            await Peer.connect(far, client_id="dying")
            await eventually(lambda: retained("wills"), "the lease's expiry")
            moved = await within(join(near, "mover", 60))
            for peer in (sensor, mourned, in_flight):
                assert await peer.publish("t", "expired") == 0
        assert await within(mourned.client.ended) == ReasonCode.SERVER_BUSY
        assert await within(mover.ended) == ReasonCode.SESSION_TAKEN_OVER
        assert await within(exactly_once) == 0
        for peer in (sensor, in_flight, returner, application):
            await peer.subscribe("settings")
            assert await peer.payloads() == ["retained"]
        await within(moved.ping())
        assert await published(cluster, "t") == [
            "first",
            "left behind",
            "registered",
            "before moving",
            *["expired"] * 3,
            "held",
        ]
        assert await published(cluster, "wills") == ["at expiry", "offline"]
        await edge.stop()
    assert not fatal
    assert not [record for record in caplog.records if record.exc_info]
