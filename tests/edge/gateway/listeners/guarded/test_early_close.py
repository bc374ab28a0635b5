"""On every transport, packets survive a close that precedes the CONNACK (I15)."""

import pytest
from websockets.asyncio.client import connect

from edge.mqtt.packets import Disconnect, Publish
from edge.mqtt.writing import write_packet
from tests.edge.gateway.listeners.fake_gateway import open_listeners
from tests.edge.gateway.listeners.guarded.tls_clients import V5, client_context, connect_packet, tls_client
from tests.live.peers import eventually, within

PUBLISH = Publish("t", bytes(200_000))
DATA = connect_packet("c") + write_packet(PUBLISH, V5) + write_packet(Disconnect(), V5)


def websocket(listeners):
    return connect(
        f"ws://127.0.0.1:{listeners.websocket[1]}/mqtt", subprotocols=["mqtt"], proxy=None, close_timeout=0.1
    )


@pytest.mark.parametrize("transport", ["tcp", "tls", "websocket"])
async def test_close_before_connack(authority, settings, transport):
    more = {"tcp_enabled": True, "ws_enabled": True, "max_packet_size": 1 << 20}
    async with open_listeners(**settings | more) as (gateway, listeners):
        gateway.connect_received = lambda connection, _: gateway.inside.append(connection)
        if transport == "websocket":
            async with websocket(listeners) as client:
                await client.send(DATA)
        else:
            context = client_context(authority) if transport == "tls" else None
            async with tls_client(getattr(listeners, transport), context) as client:
                client.writer.write(DATA)
        await eventually(lambda: gateway.inside and gateway.inside[0].core.is_draining, "the close is seen")
        [connection] = gateway.inside
        assert connection.host == "127.0.0.1"
        connection.core.accept()
        connection.accepted()
        assert gateway.published.get_nowait() == PUBLISH
        assert not gateway.ends.get_nowait().will_wanted


@pytest.mark.parametrize(
    ("announced", "sent", "remedy"), [(3 << 20, 0, "Raise NETTY"), (1 << 20, 400_000, "before auth")]
)
async def test_an_oversize_websocket_frame_is_logged(caplog, announced, sent, remedy):
    async with open_listeners(ws_enabled=True, max_packet_size=1 << 20) as (gateway, listeners):
        async with websocket(listeners) as client:
            client.transport.write(b"\x82\xff" + announced.to_bytes(8, "big") + bytes(4 + sent))
            await within(gateway.ends.get())
        assert remedy in caplog.text
