"""One client adds and removes many filters while another measures its ping."""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from dataclasses import dataclass

from bench.load.client import DISCONNECT_BYTES, V4, RawClient, connect_bytes, open_client
from bench.load.process import Measured, main
from edge.mqtt.packets import SubAck, Subscribe, Subscription, UnsubAck, Unsubscribe
from edge.mqtt.writing import write_packet

_FILTER_BYTES = 49  # 20,000 of them make a SUBSCRIBE of just under 1 MiB
_PINGREQ, _PINGRESP_BYTES = b"\xc0\x00", 2
_PING_INTERVAL = 0.005  # seconds
_NEW_SESSION, _SESSION_PRESENT = b"\x20\x02\x00\x00", b"\x20\x02\x01\x00"

_Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]


@dataclass(frozen=True)
class FiltersLoad:
    """The generator's arguments."""

    host: str
    port: int
    count: int
    per_packet: int
    """Filters in a packet. All packets are sent without waiting for an acknowledgement."""
    is_persistent: bool
    ends_subscribed: bool = False
    """Whether the filters end with the session, after a reconnect, instead of by UNSUBSCRIBE."""


async def measure(load: FiltersLoad) -> Measured:
    """Returns the seconds taken to `add` and to `remove` the filters, and the bystander's longest `ping`."""
    subscribes, subacks, unsubscribes, unsubacks = map(b"".join, zip(*_packets(load), strict=True))
    bystander = await open_client(load.host, load.port, f"bystander-{os.getpid()}")
    finished = asyncio.Event()
    pinging = asyncio.create_task(_longest_ping(bystander, finished))
    async with _connected(load, _NEW_SESSION, clean=not load.is_persistent) as streams:
        began_at = time.perf_counter()
        await _exchange(streams, subscribes, subacks)
        added_at = time.perf_counter()
        if not load.ends_subscribed:
            await _exchange(streams, unsubscribes, unsubacks)
        removed_at = time.perf_counter()
    if load.is_persistent:
        async with _connected(load, _SESSION_PRESENT, clean=False):
            pass
    async with _connected(load, _NEW_SESSION, clean=True):  # accepted once the old session has ended
        if load.ends_subscribed:
            removed_at = time.perf_counter()
    finished.set()
    ping = await pinging
    bystander.close()
    return {"add": added_at - began_at, "remove": removed_at - added_at, "ping": ping}


def _packets(load: FiltersLoad) -> Iterator[list[bytes]]:
    """SUBSCRIBE, SUBACK, UNSUBSCRIBE and UNSUBACK for each packet's filters."""
    filters = [
        f"bench/{os.getpid()}/{number // 100}/{number % 100}/+/".ljust(_FILTER_BYTES, "x")
        for number in range(load.count)
    ]
    for packet_id, start in enumerate(range(0, load.count, load.per_packet), 1):
        some = tuple(filters[start : start + load.per_packet])
        yield [
            write_packet(Subscribe(packet_id, tuple(Subscription(filter, 1) for filter in some)), V4),
            write_packet(SubAck(packet_id, (1,) * len(some)), V4),
            write_packet(Unsubscribe(packet_id, some), V4),
            write_packet(UnsubAck(packet_id), V4),
        ]


@asynccontextmanager
async def _connected(load: FiltersLoad, connack: bytes, *, clean: bool) -> AsyncIterator[_Streams]:
    _, writer = streams = await asyncio.open_connection(load.host, load.port)
    await _exchange(streams, connect_bytes(f"filters-{os.getpid()}", clean), connack)
    yield streams
    writer.write(DISCONNECT_BYTES)
    writer.close()
    await writer.wait_closed()


async def _exchange(streams: _Streams, request: bytes, expected: bytes) -> None:
    reader, writer = streams
    writer.write(request)
    if await reader.readexactly(len(expected)) != expected:
        raise RuntimeError("the broker rejected a packet, or acknowledged packets out of order")


async def _longest_ping(client: RawClient, finished: asyncio.Event) -> float:
    longest = 0.0
    while not finished.is_set():
        began_at = time.perf_counter()
        client.write(_PINGREQ)
        await client.received_bytes(client.received + _PINGRESP_BYTES)
        longest = max(longest, time.perf_counter() - began_at)
        await asyncio.sleep(_PING_INTERVAL)
    return longest


if __name__ == "__main__":
    main(FiltersLoad, measure)
