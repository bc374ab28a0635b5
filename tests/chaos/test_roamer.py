"""How a chaos client waits for its CONNACK."""

import asyncio
import socket

import pytest

from edge.client import Client, ConnectionLostError
from edge.mqtt.packets import Connect
from edge.mqtt.protocol import ProtocolVersion
from tests.chaos.roamer import await_connack

CONNACK, PINGRESP = b"\x20\x02\x00\x00", b"\xd0\x00"


async def _time_out(answer):
    """The node's answer and the timeout fall in one iteration of the event loop. Then the client pings."""
    ours, node = socket.socketpair()
    with node:
        client = Client(Connect("roamer", ProtocolVersion.V3_1_1), print)
        await asyncio.get_running_loop().create_connection(lambda: client, sock=ours)
        node.send(answer)
        await await_connack(client, 0)
        asyncio.get_running_loop().call_soon(node.send, PINGRESP)
        async with asyncio.timeout(10):
            await client.ping()
        is_open = not client.ended.done()
        await client.disconnect()
        return is_open


def test_a_connack_that_arrives_with_the_timeout_keeps_the_connection():
    assert asyncio.run(_time_out(CONNACK))


def test_without_a_connack_the_client_gives_up():
    with pytest.raises(ConnectionLostError):
        asyncio.run(_time_out(b""))
