"""The generator of the `reconnect` bench."""

import asyncio
import time

from bench.load.fleet import FleetLoad, measure

ACCEPTED, UNAVAILABLE = b"\x20\x02\x00\x00", b"\x20\x02\x00\x03"


class Node:
    """Answers each CONNECT with the next of `answers`, and then accepts."""

    def __init__(self, *answers):
        self.answers = list(answers)
        self.writers = []

    async def serve(self, reader, writer):
        self.writers.append(writer)
        await reader.read(100)
        writer.write(self.answers.pop() if self.answers else ACCEPTED)
        await reader.read()
        writer.close()


async def created(file):
    async with asyncio.timeout(10):
        while not file.exists():  # noqa: ASYNC110 - a file has no event
            await asyncio.sleep(0.01)


async def test_the_clients_of_a_failed_node_retry_at_the_others(tmp_path):
    failing, other = Node(), Node(UNAVAILABLE, UNAVAILABLE)
    async with (
        await asyncio.start_server(failing.serve, "127.0.0.1", 0) as first,
        await asyncio.start_server(other.serve, "127.0.0.1", 0) as second,
    ):
        port, fallback = (server.sockets[0].getsockname()[1] for server in (first, second))
        load = FleetLoad("127.0.0.1", port, 5, str(tmp_path), [fallback], retry_seconds=0)
        measuring = asyncio.create_task(measure(load))
        await created(load.connected_file(1))
        failed_at = time.monotonic()
        for writer in failing.writers:
            writer.close()
        await created(load.connected_file(2))
        load.stop_file.touch()
        measured = await measuring
    assert (measured["disconnects"], measured["failed_attempts"], len(other.writers)) == (5, 2, 7)
    assert len(measured["reconnected_at"]) == 5
    assert measured["connected_at"] < failed_at < min(measured["reconnected_at"])
