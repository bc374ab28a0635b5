"""The publishers of `deliveries`, with an HTTP endpoint for JSON batches in place of the subscribers."""

import asyncio
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import dataclass
from functools import partial

import msgspec

from bench.load.deliveries import DeliveriesLoad, connected, observe
from bench.load.process import Measured, main


@dataclass(frozen=True)
class WebhookLoad(DeliveriesLoad):
    """The endpoint listens on `subscribe_port`."""

    pattern: str = "none"


class _Document(msgspec.Struct):
    payload: str = ""
    payload_base64: bytes = b""


async def measure(load: WebhookLoad) -> Measured:
    """Measure as `deliveries` does."""
    async with connected(load) as traffic:
        with closing(await serve_batches(traffic.delivered, load.host, load.subscribe_port)):
            return await observe(traffic, load)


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
