"""Ingest publishers keep their windows full."""

import asyncio
from dataclasses import replace

from bench.load.ingest import IngestLoad, Publisher
from edge.mqtt.events import ConnectReceived, PublishReceived
from edge.mqtt.packets import Publish
from edge.mqtt.server import ServerConnection, ServerLimits
from edge.mqtt.states import State

LOAD = IngestLoad("127.0.0.1", 0, window=20, payload=8)


async def test_a_publisher_refills_its_window_when_half_is_acknowledged() -> None:
    publishes: list[Publish] = []
    is_all_there, is_closed = asyncio.Event(), asyncio.Event()
    wanted = [60]

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        server = ServerConnection(ServerLimits())
        while data := await reader.read(1_000):
            server.receive_data(data, 0.0)
            for event in server.events_received():
                if isinstance(event, ConnectReceived):
                    server.accept()
                elif isinstance(event, PublishReceived):
                    publishes.append(event.packet)
                    server.confirm_publish(event.packet.packet_id)
            assert server.state is State.CONNECTED or data.endswith(b"\xe0\0")  # DISCONNECT
            writer.write(b"".join(server.data_to_send()))
            if len(publishes) >= wanted[0]:
                is_all_there.set()
        writer.close()
        is_closed.set()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as listening:
        port = listening.sockets[0].getsockname()[1]
        load = replace(LOAD, port=port)
        publisher = Publisher(load, 0)
        await publisher.start(load, 0)
        publisher.begin()
        await asyncio.wait_for(is_all_there.wait(), 60)
        publisher.stop()
        await asyncio.wait_for(publisher.settle(), 60)
        assert publisher.acknowledged == len(publishes)
        is_all_there.clear()
        wanted[0] = len(publishes) + 60
        publisher.begin()
        await asyncio.wait_for(is_all_there.wait(), 60)
        publisher.stop()
        await asyncio.wait_for(publisher.settle(), 60)
        publisher.close()
        await asyncio.wait_for(is_closed.wait(), 60)
    assert publisher.acknowledged == len(publishes)
    assert {packet.packet_id for packet in publishes} == set(range(1, 21))
