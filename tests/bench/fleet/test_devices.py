"""Devices count how their attempts end, on a server that misbehaves in one way after another."""

import asyncio
from contextlib import closing

import pytest

from bench.fleet.devices import Fleet
from bench.fleet.links import HOST, Listeners
from bench.fleet.retrying import Attempts, Retries
from bench.fleet.waiting import until

ACCEPTED, REFUSED = b"\x20\x02\x00\x00", b"\x20\x02\x00\x03"
SUBACK = b"\x90\x04\x00\x01\x01\x01"


@pytest.mark.integration
async def test_a_device_counts_each_failure_and_is_in_only_with_its_suback_and_puback():
    answers, writers = iter([None, b"", REFUSED, ACCEPTED, ACCEPTED + SUBACK]), []

    async def serve(reader, writer):
        writers.append(writer)
        await reader.read(1_000)
        if (answer := next(answers)) is not None:
            writer.write(answer)
            if SUBACK not in answer:
                writer.write_eof()

    async with await asyncio.start_server(serve, HOST, 0) as server:
        listeners = Listeners([server.sockets[0].getsockname()[1]])
        with closing(Fleet("f", 1, listeners, Retries(1.0, (0.0, 0.0)))) as fleet:
            fleet.arrive_within(0)
            (device,) = fleet.devices
            assert await until(lambda: device.attempt == 5 and device.is_connected, 30)
            assert fleet.missing == 1
            writers[-1].write(b"\x40\x02\x00\x03")  # for the status of its second accepted connection
            assert await until(lambda: not fleet.missing, 30)
        for writer in writers:
            writer.close()
    assert fleet.attempts == Attempts(
        begun=5, given_up=1, closed_before_connack=1, refusing_connacks=1, closed_after_connack=1
    )
