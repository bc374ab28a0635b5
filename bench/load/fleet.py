"""Holds idle connections to one node, and reconnects them to the other nodes when it fails."""

import asyncio
import time
from dataclasses import dataclass, field
from pathlib import Path

from bench.load.client import Client
from bench.load.connections import allow_files, source_address
from bench.load.process import Measured, main


@dataclass(frozen=True)
class FleetLoad:
    """The generator's arguments."""

    host: str
    port: int
    clients: int
    folder: str
    """The generator and the bench signal each other with files in this folder."""
    fallback_ports: list[int] = field(default_factory=list)
    """Lost connections are spread over these; if empty, they return to `port`."""
    at_once: int = 500
    """Connections that wait for their CONNACK at a time."""
    retry_seconds: float = 1.0

    def connected_file(self, times: int) -> Path:
        """Exists once the whole fleet has been connected this many times."""
        return Path(self.folder, f"{self.port}-connected-{times}")

    @property
    def stop_file(self) -> Path:
        """Create it to end the generator."""
        return Path(self.folder, "stop")


class _Device(Client):
    def __init__(self) -> None:
        super().__init__()
        self.lost = asyncio.Event()

    def connection_lost(self, exc: Exception | None) -> None:
        super().connection_lost(exc)
        self.lost.set()


class _Fleet:
    def __init__(self, load: FleetLoad) -> None:
        self.connected_at: list[float] = []
        self.reconnected_at: list[float] = []
        self.failed_attempts = 0
        self.disconnects = 0
        self._load = load
        self._slots = asyncio.Semaphore(load.at_once)
        self._online = 0
        self._times_complete = 0

    async def keep_connected(self, number: int) -> None:
        load = self._load
        port, times = load.port, self.connected_at
        while True:
            device = await self._connect(port, number)
            times.append(time.monotonic())
            self._online += 1
            if self._online == load.clients:
                self._times_complete += 1
                load.connected_file(self._times_complete).touch()
            try:
                await device.lost.wait()
            finally:
                device.close()
            self._online -= 1
            self.disconnects += 1
            ports = load.fallback_ports or [load.port]
            port, times = ports[number % len(ports)], self.reconnected_at

    async def _connect(self, port: int, number: int) -> _Device:
        loop, load, source = asyncio.get_running_loop(), self._load, source_address(number)
        while True:
            device: _Device | None = None
            try:
                async with self._slots:
                    _, device = await loop.create_connection(_Device, load.host, port, local_addr=source)
                    await device.connected(f"idle-{load.port}-{number}")
            except OSError:  # refused, closed or timed out
                if device is not None:
                    device.close()
                self.failed_attempts += 1
                await asyncio.sleep(load.retry_seconds)
            else:
                return device


async def measure(load: FleetLoad) -> Measured:
    """Keep all clients connected until the stop file exists. Times are those of the machine's monotonic clock."""
    allow_files(load.clients + 100)
    fleet = _Fleet(load)
    began_at = time.monotonic()
    tasks = [asyncio.create_task(fleet.keep_connected(number)) for number in range(load.clients)]
    while not load.stop_file.exists():  # noqa: ASYNC110 - another process creates it
        await asyncio.sleep(0.2)
    for task in tasks:
        task.cancel()
    await asyncio.wait(tasks)
    return {
        "began_at": began_at,
        "connected_at": max(fleet.connected_at, default=None),
        "reconnected_at": fleet.reconnected_at,
        "failed_attempts": fleet.failed_attempts,
        "disconnects": fleet.disconnects,
    }


if __name__ == "__main__":
    main(FleetLoad, measure)
