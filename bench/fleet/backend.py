"""The application behind a fleet: it sends commands, collects readings, and knows which of them were lost."""

import os
import time
from collections import deque
from dataclasses import dataclass

from bench.fleet.devices import KEY_BYTES, PAYLOAD_BYTES, Fleet
from bench.fleet.links import PREFERRED_SOURCE
from bench.fleet.retrying import Attempts, Retries, RetryingClient
from bench.load import packets

CLIENT_ID, VISITOR_ID = "backend", "backend-visitor"
_RETRIES = Retries(pause=(0.2, 0.5))
_VISIT_PAUSE = 2.0  # seconds
_KEEP_ALIVE = 0  # none: it may have nothing to send for minutes
_IN_FLIGHT = 500


@dataclass(frozen=True)
class _Command:
    key: bytes
    device: int | None
    """None for a broadcast."""
    size: int


class Backend(RetryingClient):
    """A persistent session that reconnects quickly, and then resends its unacknowledged commands."""

    def __init__(self, fleet: Fleet) -> None:
        super().__init__(CLIENT_ID, fleet.listeners, _RETRIES, Attempts())
        self._source = (PREFERRED_SOURCE, 0)
        self.is_subscribed = False
        self.readings: set[bytes] = set()
        """The keys of those received."""
        self._fleet = fleet
        self._keys = 0
        self._unsent = deque[_Command]()
        self._in_flight: dict[int, _Command] = {}
        self._acknowledged: list[_Command] = []

    @property
    def unacknowledged(self) -> int:
        """How many commands are unsent or in flight."""
        return len(self._unsent) + len(self._in_flight)

    def broadcast(self, size: int = PAYLOAD_BYTES) -> bytes:
        """Send one message to all devices; returns its key."""
        return self._queue([None], size)

    def command_each(self) -> bytes:
        """Send each device a message of its own; returns their common key."""
        return self._queue([device.number for device in self._fleet.devices])

    def undelivered_commands(self) -> int:
        """The deliveries that acknowledged commands and broadcasts still lack."""
        size, receivers = len(self._fleet.devices), self._fleet.receivers
        return sum(
            size - len(receivers[acknowledgement.key])
            if acknowledgement.device is None
            else acknowledgement.device not in receivers[acknowledgement.key]
            for acknowledgement in self._acknowledged
        )

    def _queue(self, devices: list[int | None], size: int = PAYLOAD_BYTES) -> bytes:
        self._keys += 1
        key = b"%0*d" % (KEY_BYTES, self._keys)
        self._unsent.extend(_Command(key, device, size) for device in devices)
        self._send_commands()
        return key

    def _send_commands(self) -> None:
        while self.is_connected and self._unsent and len(self._in_flight) < _IN_FLIGHT:
            packet_id = self._next_packet_id()
            command = self._in_flight[packet_id] = self._unsent.popleft()
            levels = "all" if command.device is None else f"{command.device}/commands/set"
            payload = command.key.ljust(PAYLOAD_BYTES) + os.urandom(command.size - PAYLOAD_BYTES)
            self.send(packets.publish(f"{self._fleet.name}/{levels}", payload, packet_id))

    def _connect_packet(self) -> bytes:
        return packets.connect(self.client_id, _KEEP_ALIVE, clean=False, login=self._login)

    def _connected(self) -> None:
        if not self.is_subscribed:
            self.send(packets.subscribe(f"{self._fleet.name}/+/reading"))
        self._send_commands()

    def _disconnected(self) -> None:
        self._unsent.extendleft(reversed(self._in_flight.values()))
        self._in_flight.clear()

    def _message_received(self, topic: bytes, payload: bytes) -> None:  # noqa: ARG002 - the key suffices
        self.readings.add(payload[:KEY_BYTES])

    def _answer_received(self, kind: int, packet_id: int) -> None:
        if kind == packets.SUBACK:
            self.is_subscribed = True
        elif command := self._in_flight.pop(packet_id, None):
            self._acknowledged.append(command)
            self._send_commands()


class Visitor(RetryingClient):
    """Another backend, which connects again and again to show how long that takes."""

    def __init__(self, fleet: Fleet) -> None:
        super().__init__(VISITOR_ID, fleet.listeners, _RETRIES, Attempts())
        self._source = (PREFERRED_SOURCE, 0)
        self._waits_from = time.monotonic()
        self._longest = 0.0

    @property
    def longest_wait(self) -> float:
        """Seconds until a CONNACK, retries and the present wait included."""
        return max(self._longest, time.monotonic() - self._waits_from)

    def _connect_packet(self) -> bytes:
        return packets.connect(self.client_id, _KEEP_ALIVE, clean=False, login=self._login)

    def _connected(self) -> None:
        self._longest, self._waits_from = self.longest_wait, time.monotonic() + _VISIT_PAUSE
        self.stop()
        self.start(_VISIT_PAUSE)
