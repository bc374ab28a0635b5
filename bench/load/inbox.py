"""A subscriber that acknowledges, counts and times fixed-size QoS 1 messages."""

import asyncio
import time

from bench.load import packets
from bench.load.client import Client


class Inbox:
    """Parses one connection's input. All topics must have the same length, and so must all payloads."""

    def __init__(self, topic: str, payload: int, expected: int) -> None:
        """Expect `expected` messages with this topic length and payload size."""
        self._frame = len(packets.publish(topic, bytes(payload)))
        self._identifier = self._frame - payload - 2
        self._expected = expected
        self._rest = b""
        self._is_accepted = False
        self.count = 0
        self.first_at = 0.0
        """The monotonic time of the first arrival; `last_at` is that of the last."""
        self.last_at = 0.0
        self.complete: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        """Resolved when all messages have arrived."""
        self.accepted: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        """Resolved on CONNACK; fails if the broker rejects the client."""
        self.client = Client(self.take)

    async def connect(self, host: str, port: int, client_id: str) -> None:
        """Connect with a persistent session. Queued messages may immediately follow the CONNACK."""
        self.client.hand_over()
        await asyncio.get_running_loop().create_connection(lambda: self.client, host, port)
        self.client.write(packets.connect(client_id, clean=False))
        await asyncio.wait_for(asyncio.shield(self.accepted), 30.0)

    def take(self, data: memoryview) -> None:
        """Parse received bytes and acknowledge each message."""
        now = time.monotonic()
        whole = self._rest + bytes(data)
        if not self._is_accepted:
            if len(whole) < packets.CONNACK_BYTES:
                self._rest = whole
                return
            if not packets.is_accepted(whole[: packets.CONNACK_BYTES]):
                self.accepted.set_exception(ConnectionRefusedError(f"the broker refused: {whole[:4].hex()}"))
                return
            whole = whole[packets.CONNACK_BYTES :]
            self._is_accepted = True
            self.accepted.set_result(None)
        frame, identifier = self._frame, self._identifier
        end = len(whole) - len(whole) % frame
        if end:
            self._note(end // frame, now)
            places = range(identifier, end, frame)
            self.client.write(b"".join([b"\x40\x02" + whole[place : place + 2] for place in places]))
        self._rest = whole[end:]

    def _note(self, count: int, now: float) -> None:
        if not self.count:
            self.first_at = now
        self.count += count
        self.last_at = now
        if self.count >= self._expected and not self.complete.done():
            self.complete.set_result(None)
