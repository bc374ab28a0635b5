"""Session resumption and abandoned connections, against a scripted server."""

import asyncio
import ssl
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager

import pytest

from admin.stack.ports import LOOPBACK
from bench.certificates import write_certificates
from edge.client import Client, new_session
from edge.mqtt.packets import ConnAck, Connect, Disconnect, PubAck, Publish
from edge.mqtt.protocol import ProtocolVersion
from edge.mqtt.reason_codes import ReasonCode
from edge.mqtt.writing import write_packet
from sluicemq.configuration.tls import client_context
from tests.live.raw import Raw

V4, V5 = ProtocolVersion.V3_1_1, ProtocolVersion.V5
PERSISTENT = Connect("c", V4, clean_start=False)
BOUND = 10.0

Serve = Callable[[Raw], Awaitable[None]]


@asynccontextmanager
async def serving(*turns: Serve, tls: ssl.SSLContext | None = None) -> AsyncIterator[int]:
    """A server whose n-th connection is served by the n-th turn, and then closed; gives its port."""
    waiting = list(turns)

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        raw = Raw(reader, writer, V4)
        assert (await raw.packet())[:1] == b"\x10"
        await waiting.pop(0)(raw)
        writer.close()

    server = await asyncio.start_server(serve, LOOPBACK, 0, ssl=tls)
    async with server:
        yield server.sockets[0].getsockname()[1]


async def test_an_unacknowledged_publish_is_resent_after_reconnect() -> None:
    frames: list[bytes] = []

    async def first(raw: Raw) -> None:
        raw.send(ConnAck())
        frames.append(await raw.packet())

    async def second(raw: Raw) -> None:
        raw.send(ConnAck(session_present=True))
        frames.append(await raw.packet())
        raw.send(PubAck(1))
        await raw.until_end()

    async with serving(first, second) as port:
        client = await Client.connect(LOOPBACK, port, PERSISTENT, session=new_session())
        done = client.publish("t", b"once", 1)
        await asyncio.wait_for(client.ended, BOUND)
        assert not done.done()
        again = await Client.connect(LOOPBACK, port, PERSISTENT, session=client.session)
        assert await asyncio.wait_for(done, BOUND) == 0
        again.drop()
        await again.ended
    assert frames == [
        write_packet(Publish("t", b"once", 1, packet_id=1, dup=dup), V4) for dup in (False, True)
    ]


async def test_an_ignored_connection_delivers_no_messages() -> None:
    came: list[Publish] = []
    ignoring = asyncio.Event()

    async def serve(raw: Raw) -> None:
        raw.send(ConnAck())
        await ignoring.wait()
        raw.send(Publish("t", b"for nobody", 1, packet_id=1))

    async with serving(serve) as port:
        client = await Client.connect(LOOPBACK, port, PERSISTENT, came.append, new_session())
        client.ignore()
        ignoring.set()
        await asyncio.wait_for(client.ended, BOUND)
    assert came == []
    assert len(client.session.inbound) == 0


async def test_a_cancelled_connect_closes_its_socket() -> None:
    ended = asyncio.Event()

    async def serve(raw: Raw) -> None:
        assert await raw.until_end() == b""
        ended.set()

    async with serving(serve) as port:
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(Client.connect(LOOPBACK, port, PERSISTENT), 0.05)
        await asyncio.wait_for(ended.wait(), BOUND)


async def test_a_tls_connection_that_ends_with_its_connack_can_be_dropped(tmp_path) -> None:
    certificates, tls = write_certificates(tmp_path), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificates.broker)
    trust = client_context(certificates.authority)

    async def serve(raw: Raw) -> None:
        raw.send(write_packet(ConnAck(), V5) + write_packet(Disconnect(ReasonCode.SESSION_TAKEN_OVER), V5))

    async with serving(serve, tls=tls) as port, asyncio.timeout(BOUND):
        client = Client(Connect("c", V5), lambda _message: None)
        await asyncio.get_running_loop().create_connection(lambda: client, LOOPBACK, port, ssl=trust)
        await client.connected
        client.drop()
        assert await client.ended == 0x8E
