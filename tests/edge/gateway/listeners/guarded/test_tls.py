"""TLS listeners on real sockets: handshakes, and the same guarantees as over TCP."""

import asyncio
import logging
import ssl
from contextlib import suppress
from typing import Any, Literal, cast
from unittest.mock import Mock

import paho.mqtt.client as paho
import pytest
from paho.mqtt.enums import CallbackAPIVersion
from websockets.asyncio.client import connect
from websockets.typing import Subprotocol

from bench.fleet.links import TlsHandshake
from edge.gateway.admission.admission import ConnectAdmission
from edge.gateway.errors import CertificateFilesError
from edge.gateway.limits.rate import Rate
from edge.gateway.listeners.listeners import Listeners
from edge.gateway.settings.config import GatewayConfig
from edge.mqtt.limits import ServerLimits
from edge.mqtt.packets import Publish
from edge.mqtt.reason_codes import ReasonCode
from edge.mqtt.writing import write_packet
from sluicemq.configuration.sections.listeners import ListenerSection
from sluicemq.kafka_config.timeouts import RoundTrip
from sluicemq.telemetry.counters import Counters
from tests.edge.gateway.listeners.fake_gateway import FakeGateway, make_slow, open_listeners
from tests.edge.gateway.listeners.guarded.authority import Authority
from tests.edge.gateway.listeners.guarded.tls_clients import (
    PINGREQ,
    PINGRESP,
    V5,
    client_context,
    connect_packet,
    heard,
    tls_client,
)
from tests.live.peers import eventually, within


async def test_packets_sent_with_the_end_of_the_handshake_are_processed(
    authority: Authority, settings: dict[str, Any]
) -> None:
    """Neither the packets nor the close that follows them are lost."""
    async with open_listeners(**settings) as (fake_gateway, listeners):
        incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        tls = client_context(authority).wrap_bio(incoming, outgoing, server_hostname="127.0.0.1")
        assert listeners.tls is not None
        reader, writer = await asyncio.open_connection(*listeners.tls)
        while True:
            try:
                tls.do_handshake()
                break
            except ssl.SSLWantReadError:
                writer.write(outgoing.read())
                incoming.write(await within(reader.read(65_536)))
        tls.write(connect_packet("hasty") + write_packet(Publish("t", b"bye"), V5))
        with pytest.raises(ssl.SSLWantReadError):
            tls.unwrap()
        writer.write(outgoing.read())  # the handshake's end, CONNECT, PUBLISH and the close, in one segment
        assert (await within(fake_gateway.published.get())).payload == b"bye"
        await within(fake_gateway.ends.get())
        while await within(reader.read(65_536)):
            pass
        writer.close()


@pytest.mark.parametrize(
    ("lowest", "highest", "gets_in"),
    [
        (ssl.TLSVersion.TLSv1, ssl.TLSVersion.TLSv1, False),
        (ssl.TLSVersion.TLSv1, ssl.TLSVersion.TLSv1_1, False),
        (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_2, True),
        (ssl.TLSVersion.TLSv1_3, ssl.TLSVersion.TLSv1_3, True),
    ],
)
@pytest.mark.filterwarnings("ignore:ssl.TLSVersion.TLSv1:DeprecationWarning")
async def test_only_permitted_tls_versions_are_negotiated(
    authority: Authority, settings: dict[str, Any], lowest: ssl.TLSVersion, highest: ssl.TLSVersion,
    gets_in: bool, caplog: pytest.LogCaptureFixture,
) -> None:  # fmt: skip
    caplog.set_level(logging.INFO, "edge.gateway.listeners")
    context = client_context(authority)
    context.set_ciphers("ALL:@SECLEVEL=0")  # the client would speak the old ones
    context.minimum_version, context.maximum_version = lowest, highest
    async with open_listeners(**settings) as (fake_gateway, listeners):
        if gets_in:
            async with tls_client(listeners.tls, context) as client:
                await client.enter()
        else:
            with pytest.raises((ConnectionError, ssl.SSLError)):
                await tls_client(listeners.tls, context).__aenter__()
            await eventually(lambda: fake_gateway.counters.failed_handshakes == 1, "it is counted")
            assert "UNSUPPORTED_PROTOCOL" in caplog.text


@pytest.mark.integration
async def test_a_handshake_without_connect_is_closed(authority: Authority, settings: dict[str, Any]) -> None:
    async with open_listeners(**settings, connect_timeout=0.5) as (fake_gateway, listeners):
        async with tls_client(listeners.tls, client_context(authority)) as client:
            assert await within(client.reader.read()) == b""
        await within(fake_gateway.ends.get())


@pytest.mark.integration
async def test_a_slow_handshake_does_not_use_up_the_time_for_the_connect(authority, settings):
    assert ListenerSection().handshake_timeout > 25
    async with open_listeners(**settings, connect_timeout=1.0) as (fake_gateway, listeners):
        reader, writer = await asyncio.open_connection(*listeners.tls)
        handshake = TlsHandshake(client_context(authority))
        writer.write(handshake.hello)
        await asyncio.sleep(1.2)  # it verifies the certificate
        while not handshake.unsent.pending:
            handshake.received.write(await within(reader.read(65_536)))
            with suppress(ssl.SSLWantReadError):
                handshake.tls.do_handshake()
        writer.write(handshake.unsent.read())
        await eventually(lambda: fake_gateway.counters.connections, "the handshake has ended")
        handshake.tls.write(connect_packet("small"))
        writer.write(handshake.unsent.read())
        await eventually(lambda: fake_gateway.inside, "it is connected")
        writer.close()
        await within(fake_gateway.ends.get())


@pytest.mark.integration
@pytest.mark.parametrize("sent", [b"", b"\x16"], ids=["silent", "stalling"])
async def test_an_overdue_handshake_gives_way_at_the_connection_limit(authority, settings, sent):
    async with open_listeners(**settings, connect_timeout=1.0, tls_max_connections=1) as (_, listeners):
        reader, writer = await asyncio.open_connection(*listeners.tls)
        writer.write(sent)
        await asyncio.sleep(1.5)
        async with tls_client(listeners.tls, client_context(authority)) as client:
            await client.enter("next")
        assert await heard(reader) == b""
        writer.close()


async def test_a_client_that_does_not_read_is_marked_slow_and_can_be_closed(
    authority: Authority, settings: dict[str, Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Back-pressure works through TLS, and a full socket does not prevent closing."""
    monkeypatch.setattr("edge.gateway.connections.connection._CLOSE_TIMEOUT", 0.2)
    async with (
        open_listeners(**settings) as (fake_gateway, listeners),
        tls_client(listeners.tls, client_context(authority)) as client,
    ):
        await client.enter()
        client.writer.transport.pause_reading()  # type: ignore[attr-defined]
        [connection] = fake_gateway.inside
        assert make_slow(connection) > 0
        connection.disconnect(ReasonCode.ADMINISTRATIVE_ACTION)
        await within(fake_gateway.closed.get())
        client.writer.transport.abort()


async def test_data_after_the_servers_close_is_ignored(
    authority: Authority, settings: dict[str, Any]
) -> None:
    """The data is discarded without an error."""
    async with open_listeners(**settings) as (fake_gateway, listeners):
        async with tls_client(listeners.tls, client_context(authority)) as client:
            await client.enter()
            [connection] = fake_gateway.inside
            connection.disconnect(ReasonCode.ADMINISTRATIVE_ACTION)
            client.writer.write(PINGREQ * 3)
            connection.changed()
            assert (await within(client.reader.read()))[:1] == b"\xe0"
        await within(fake_gateway.closed.get())
        assert fake_gateway.ends.qsize() == 1


async def test_paho_connects_with_a_client_certificate(
    authority: Authority, settings: dict[str, Any]
) -> None:
    """Paho, with a certificate of its own, by TLS and by WebSocket over TLS."""
    device = authority.issue("device")
    demands = {
        "wss_enabled": True, "tls_client_auth": "required", "wss_client_auth": "required",
        "tls_client_authorities": authority.root,
    }  # fmt: skip
    async with open_listeners(**settings, **demands) as (fake_gateway, listeners):

        def visit(transport: Literal["tcp", "websockets"], address: tuple[str, int]) -> None:
            client = paho.Client(
                CallbackAPIVersion.VERSION2, transport, transport=transport, protocol=paho.MQTTv5
            )
            client.tls_set(str(authority.root), str(device.certificate), str(device.key))
            client.connect(*address)
            client.loop_start()
            client.publish("from", transport).wait_for_publish(20)
            client.disconnect()
            client.loop_stop()

        for transport, address in (("tcp", listeners.tls), ("websockets", listeners.wss)):
            assert address is not None
            visiting = asyncio.create_task(asyncio.to_thread(visit, transport, address))  # type: ignore[arg-type]
            assert (await within(fake_gateway.published.get())).payload == transport.encode()
            assert fake_gateway.inside[-1].certificates == (device.der, authority.own.der)
            await within(visiting)
            await within(fake_gateway.ends.get())


async def test_websocket_over_tls(authority: Authority, settings: dict[str, Any]) -> None:
    """Uses the TLS listener's certificate, and large messages in both directions."""
    secure = settings | {"tls_enabled": False, "wss_enabled": True}
    async with open_listeners(**secure) as (fake_gateway, listeners):
        assert listeners.tls is None
        assert listeners.wss is not None
        url = f"wss://127.0.0.1:{listeners.wss[1]}/mqtt"
        async with connect(
            url, ssl=client_context(authority), subprotocols=[Subprotocol("mqtt")], max_size=None, proxy=None
        ) as client:
            await client.send(connect_packet("c"))
            assert (await within(client.recv()))[:1] == b"\x20"
            await client.send(write_packet(Publish("t", bytes(50_000)), V5))
            assert (await within(fake_gateway.published.get())).payload == bytes(50_000)
            [connection] = fake_gateway.inside
            sent, came = make_slow(connection), 0
            while came < sent * 100_000:
                came += len(await within(client.recv()))
            await client.send(PINGREQ)
            assert (await within(client.recv())) == PINGRESP
        await within(fake_gateway.ends.get())


async def test_all_listeners_are_reported_and_a_bind_error_names_the_address(
    settings: dict[str, Any],
) -> None:
    every = settings | {"tcp_enabled": True, "ws_enabled": True, "wss_enabled": True}
    config = GatewayConfig(node="gw1", kafka="none", port=0, tls_port=0, ws_port=0, wss_port=0, **every)
    fake_gateway = FakeGateway(ServerLimits())
    admission = ConnectAdmission(fake_gateway.counters, Rate(()), RoundTrip(10))
    listeners = Listeners(
        config, fake_gateway.over_tcp, fake_gateway.counters, admission, config.max_packet_size
    )
    where = await listeners.open()
    assert listeners.tls
    assert listeners.websocket
    assert listeners.wss
    assert where == {
        "host": "127.0.0.1",
        "port": listeners.tcp[1],
        "tls": {"host": "127.0.0.1", "port": listeners.tls[1]},
        "websocket": {"host": "127.0.0.1", "port": listeners.websocket[1], "path": "/mqtt"},
        "wss": {"host": "127.0.0.1", "port": listeners.wss[1], "path": "/mqtt"},
    }
    taken = GatewayConfig(node="gw2", kafka="none", port=0, tls_port=listeners.tls[1], **settings)
    with pytest.raises(OSError, match="in use") as raised:
        await Listeners(
            taken, fake_gateway.over_tcp, fake_gateway.counters, admission, config.max_packet_size
        ).open()
    assert raised.value.filename == f"127.0.0.1:{listeners.tls[1]}"
    listeners.close()


def test_a_missing_certificate_is_reported() -> None:
    for enabled, words in (
        ("tls_enabled", "LISTENER_SSL_PEM_CERT"),
        ("wss_enabled", "LISTENER_WSS_PEM_CERT"),
    ):
        config = GatewayConfig(node="gw1", kafka="none", **cast(Any, {enabled: True}))
        with pytest.raises(CertificateFilesError, match=words):
            Listeners(config, lambda: pytest.fail("nobody comes"), Counters(), Mock(), config.max_packet_size)
