"""Measures the connect rate with concurrent clients that connect and immediately disconnect."""

import asyncio
import os
import ssl
import time
from collections.abc import Iterator
from dataclasses import dataclass, field

from bench.load import packets
from bench.load.client import Client
from bench.load.process import Measured, main
from bench.processes import CpuMeter
from bench.statistics import percentile
from sluicemq.configuration.tls import client_context

_SOURCES = 16
"""Loopback addresses to connect from: each has some 28,000 ports, which a closed connection holds for a minute."""


@dataclass(frozen=True)
class VisitsLoad:
    """The generator's arguments."""

    host: str
    port: int
    prefix: str
    """Client ids are `<prefix>-<number>`."""
    clients: int
    """The number of distinct client ids."""
    passes: int = 1
    """Connects per client."""
    watch: dict[str, int] = field(default_factory=dict)
    """Processes whose CPU seconds to measure."""
    at_once: int = 200
    """Concurrent connects."""
    users: int = 0
    """User names: client `n` is `user-<first_user + n modulo users>`, with that user's password; 0 for none."""
    first_user: int = 0
    """The first user's number."""
    authority: str | None = None
    """The CA file; None without TLS."""
    certificate: str | None = None
    """The file with the client certificate and its key."""
    timeout: float = 60.0
    """The CONNACK timeout in seconds."""


def user_of(number: int) -> str:
    """A user name."""
    return f"user-{number}"


def password_of(number: int) -> str:
    """A distinct password per user, so that users cannot share a cache entry."""
    return f"password of user {number}"


def connect_of(load: VisitsLoad, client: int) -> bytes:
    """The CONNECT of a client: a clean session, and its user name and password where there are users."""
    name = f"{load.prefix}-{client}"
    if not load.users:
        return packets.connect(name)
    user = load.first_user + client % load.users
    return packets.connect(name, login=(user_of(user), password_of(user)))


def clients_of(load: VisitsLoad, visitor: int) -> Iterator[int]:
    """The clients of one worker. Workers share no client ids, which avoids session takeovers."""
    for _ in range(load.passes):
        yield from range(visitor, load.clients, load.at_once)


async def measure(load: VisitsLoad) -> Measured:
    """Run all connects, timed from the first connection to the last CONNACK."""
    context = _context(load)
    loop = asyncio.get_running_loop()
    waits: list[float] = []

    async def visit(visitor: int) -> None:
        source = (f"127.0.0.{1 + visitor % _SOURCES}", 0)
        for client in clients_of(load, visitor):
            packet = connect_of(load, client)
            began_at = loop.time()
            _, raw = await loop.create_connection(
                Client,
                load.host,
                load.port,
                local_addr=source,
                ssl=context,
                server_hostname=load.host if context else None,
            )
            try:
                await raw.log_in(packet, load.timeout)
                waits.append(loop.time() - began_at)
            finally:
                raw.close()

    meter = CpuMeter(load.watch | {"generator": os.getpid()})
    began_at = time.monotonic()
    await asyncio.gather(*(visit(visitor) for visitor in range(load.at_once)))
    elapsed = time.monotonic() - began_at
    await asyncio.sleep(0.5)  # include the CPU cost of the last disconnects
    return {
        "messages": len(waits),
        "seconds": elapsed,
        "cpu": meter.seconds(),
        "p50": percentile(waits, 50),
        "p99": percentile(waits, 99),
    }


def _context(load: VisitsLoad) -> ssl.SSLContext | None:
    if load.authority is None:
        return None
    context = client_context(load.authority)
    if load.certificate is not None:
        context.load_cert_chain(load.certificate)
    return context


if __name__ == "__main__":
    main(VisitsLoad, measure)
