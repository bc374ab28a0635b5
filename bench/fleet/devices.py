"""Ordinary devices: a persistent session, a will, two subscriptions, a retained status and a reading a minute.

The topics of a fleet are `<name>/<number>/status`, `<name>/<number>/reading`, `<name>/<number>/commands/…` and
`<name>/all`. The first `KEY_BYTES` of a reading or command identify it.
"""

import asyncio
import random
import time
from collections import defaultdict

from bench.fleet.links import Listeners
from bench.fleet.options import VARIANTS, Variant
from bench.fleet.retrying import Attempts, Retries, RetryingClient
from bench.load import packets

ONLINE = b"online"
KEY_BYTES = 12
PAYLOAD_BYTES = 128
_KEEP_ALIVE = 120
_READING_SECONDS = 60.0
_TICK_SECONDS = 0.02


def client_ids(name: str, size: int, first: int = 0) -> list[str]:
    """The client ids of a fleet's devices."""
    return [f"{name}-{number}" for number in range(first, first + size)]


class Device(RetryingClient):
    """It is in once the SUBSCRIBE and the status that follow each CONNACK are acknowledged."""

    def __init__(self, fleet: Fleet, number: int, client_id: str) -> None:
        super().__init__(client_id, fleet.listeners, fleet.retries, fleet.attempts, number)
        self.number = number
        self._fleet = fleet
        self._topic = f"{fleet.name}/{number}"
        self._subscribe = packets.subscribe(f"{self._topic}/commands/#", f"{fleet.name}/all")
        self._awaited: set[int] = set()
        self._readings: dict[int, bytes] = {}

    @property
    def will(self) -> bytes:
        """The payload of the current connection's will, which names the attempt."""
        return b"offline %d" % self.attempt

    def send_reading(self, key: bytes) -> None:
        """Publish a reading. It is not resent on a later connection."""
        packet_id = self._next_packet_id()
        self._readings[packet_id] = key
        self.send(packets.publish(f"{self._topic}/reading", key.ljust(PAYLOAD_BYTES), packet_id))

    def _connect_packet(self) -> bytes:
        will = (f"{self._topic}/status", self.will)
        return packets.connect(self.client_id, _KEEP_ALIVE, clean=False, will=will, login=self._login)

    def _connected(self) -> None:
        self._awaited = {1}
        further = range(1, self._fleet.requests)
        subscribes = (
            packets.subscribe(f"{self._topic}/set/{number}", packet_id=self._awaited_id())
            for number in further
        )
        states = (
            packets.publish(f"{self._topic}/{name}", ONLINE, self._awaited_id(), retain=True)
            for name in ("status", *(f"state/{number}" for number in further))
        )
        self.send(b"".join((self._subscribe, *subscribes, *states)))

    def _awaited_id(self) -> int:
        self._awaited.add(packet_id := self._next_packet_id())
        return packet_id

    def _disconnected(self) -> None:
        self._readings.clear()
        self._fleet.present.discard(self.number)

    def _message_received(self, topic: bytes, payload: bytes) -> None:  # noqa: ARG002 - the key suffices
        self._fleet.receivers[payload[:KEY_BYTES]].add(self.number)

    def _answer_received(self, kind: int, packet_id: int) -> None:  # noqa: ARG002 - the ids are distinct
        if packet_id in self._awaited:
            self._awaited.remove(packet_id)
            if not self._awaited:
                self._fleet.present.add(self.number)
                self._fleet.last_in_at = time.monotonic()
        elif key := self._readings.pop(packet_id, None):
            self._fleet.acknowledged_readings.add(key)


class Fleet:
    """The devices, and what they have seen. Create it in a running event loop, and `close` it."""

    def __init__(
        self,
        name: str,
        size: int,
        listeners: Listeners,
        retries: Retries,
        first: int = 0,
        variant: Variant = VARIANTS["plain"],
    ) -> None:
        """`name` is the first level of the topics, and the prefix of the client ids; their numbers begin at `first`."""
        self.name = name
        self.listeners = listeners
        self.requests = variant.requests
        self.retries = retries
        self.attempts = Attempts()
        self.present: set[int] = set()
        """The numbers of the devices that are in."""
        self.last_in_at = 0.0
        """When a device last got in, on the monotonic clock."""
        self.receivers = defaultdict[bytes, set[int]](set)
        """By a command's key, the devices that have received it."""
        self.acknowledged_readings: set[bytes] = set()
        self.devices = [
            Device(self, *numbered) for numbered in enumerate(client_ids(name, size, first), first)
        ]
        self._reading = asyncio.create_task(self._send_readings())

    @property
    def missing(self) -> int:
        """How many devices are not in."""
        return len(self.devices) - len(self.present)

    def arrive_within(self, seconds: float) -> None:
        """Start each device at a random time."""
        for device in self.devices:
            device.start(random.uniform(0, seconds))  # noqa: S311 - not a secret  # nosec B311

    def arrive_at(self, pace: float) -> None:
        """Start so many devices a second."""
        for turn, device in enumerate(self.devices):
            device.start(turn / pace)

    def drop_links(self) -> None:
        """Close every socket without a DISCONNECT. The devices stay away until they arrive again."""
        for device in self.devices:
            device.stop()

    def close(self) -> None:
        """Drop the links for good."""
        self._reading.cancel()
        self.drop_links()

    async def _send_readings(self) -> None:
        began_at, turn, size = time.monotonic(), 0, len(self.devices)
        while True:
            await asyncio.sleep(_TICK_SECONDS)
            due = (time.monotonic() - began_at) * size / _READING_SECONDS
            while turn < due:
                if (device := self.devices[turn % size]).number in self.present:
                    device.send_reading(b"%0*d" % (KEY_BYTES, turn))
                turn += 1
