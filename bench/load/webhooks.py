"""The publishers of `deliveries`, with an HTTP endpoint for JSON batches in place of the subscribers."""

import asyncio
import time
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import dataclass
from functools import partial

import msgspec

from bench.load.deliveries import DeliveriesLoad, Traffic, connected, observe
from bench.load.process import Measured, main


@dataclass(frozen=True)
class WebhookLoad(DeliveriesLoad):
    """The endpoint listens on `subscribe_port`."""

    pattern: str = "none"
    backlog: int = 0
    """If set, this many messages are published before the endpoint opens, and their delivery is timed."""


class _Document(msgspec.Struct):
    payload: str = ""
    payload_base64: bytes = b""


async def measure(load: WebhookLoad) -> Measured:
    """Measure as `deliveries` does, or deliver a backlog."""
    async with connected(load) as traffic:
        await _fill(traffic, load.backlog // load.publishers)
        with closing(await serve_batches(traffic.delivered, load.host, load.subscribe_port)):
            if not load.backlog:
                return await observe(traffic, load)
            while not traffic.latencies:  # noqa: ASYNC110 - the worker's back-off is not part of the rate
                await asyncio.sleep(0.01)
            began_at, missing = time.perf_counter(), 0
            while missing != (missing := traffic.missing):
                await traffic.drain()
            return {
                "messages": len(traffic.latencies),
                "seconds": time.perf_counter() - began_at,
                "missing": missing,
            }


async def _fill(traffic: Traffic, each: int) -> None:
    while any(publisher.completed < each for publisher in traffic.publishers):
        for publisher in traffic.publishers:
            if publisher.completed == publisher.sent < each:
                publisher.send(min(200, each - publisher.sent))
        await asyncio.sleep(0.002)


async def serve_batches(delivered: Callable[[bytes], None], host: str, port: int) -> asyncio.Server:
    """An endpoint that passes on each message's payload."""
    return await asyncio.start_server(partial(_serve, delivered), host, port)


async def _serve(
    delivered: Callable[[bytes], None], reader: asyncio.StreamReader, writer: asyncio.StreamWriter
) -> None:
    with suppress(asyncio.IncompleteReadError, asyncio.CancelledError), closing(writer):
        while head := await reader.readuntil(b"\r\n\r\n"):
            body = await reader.readexactly(int(head.lower().partition(b"content-length:")[2].split()[0]))
            writer.write(b"HTTP/1.1 204 No Content\r\n\r\n")
            for document in msgspec.json.decode(body, type=list[_Document]):
                delivered(document.payload_base64 or document.payload.encode())


if __name__ == "__main__":
    main(WebhookLoad, measure)
