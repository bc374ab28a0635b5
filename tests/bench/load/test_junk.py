"""Junk is varied and reproducible, and the generator counts which side closed its connections."""

from __future__ import annotations

import asyncio
import random

import pytest

from bench.load.client import connect_bytes
from bench.load.junk import JunkLoad, junk_of, measure
from edge.mqtt.server import ServerConnection, ServerLimits
from edge.mqtt.states import State


def test_a_seed_fixes_the_junk() -> None:
    assert [junk_of(random.Random(7), "c") for _ in range(3)] == [junk_of(random.Random(7), "c")] * 3


def test_junk_mixes_valid_connects_and_incomplete_packets() -> None:
    noise, log_in, ended = random.Random(1), 0, 0
    for _ in range(600):
        chunks = junk_of(noise, "c")
        log_in += chunks[0] == connect_bytes("c")
        server = ServerConnection(ServerLimits())
        for chunk in chunks:
            server.receive_data(chunk, 0.0)
            if server.state is State.AWAITING_ACCEPT:
                server.accept()
        ended += server.close_wanted
    assert 200 < log_in < 400
    assert 200 < ended < 500


@pytest.mark.parametrize("is_patient", [False, True])
async def test_connections_closed_by_the_broker_are_counted(is_patient: bool) -> None:
    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while await reader.read(100) and is_patient:
            writer.write(b"\x20\x02\0\0")
        writer.close()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        port = server.sockets[0].getsockname()[1]
        found = await measure(JunkLoad("127.0.0.1", port, 1.0, connections=10))
    assert found["opened"] == 10
    assert found["ended_by_broker"] + found["refused"] == (0 if is_patient else 10)
