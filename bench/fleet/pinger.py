"""Measures the stalls of a node's event loop from outside."""

import time

from bench.fleet.links import Listeners
from bench.fleet.retrying import Attempts, Retries, RetryingClient
from bench.load import packets

_PAUSE = 0.05  # seconds; a stall seems up to this much shorter


class Pinger(RetryingClient):
    """Sends one PINGREQ after the other."""

    def __init__(self, port: int) -> None:
        super().__init__(f"pinger-{port}", Listeners([port]), Retries(pause=(0.2, 0.5)), Attempts())
        self._longest = self._sent_at = 0.0

    def take_longest(self) -> float:
        """The longest wait for a PINGRESP since the last call."""
        longest, self._longest = self._longest, 0.0
        return longest

    def _connect_packet(self) -> bytes:
        return packets.connect(self.client_id, 0, clean=True)

    def _connected(self) -> None:
        self._sent_at = time.monotonic()
        self.send(packets.PINGREQ)

    def _answer_received(self, kind: int, packet_id: int) -> None:  # noqa: ARG002 - it asks only for PINGRESPs
        self._longest = max(self._longest, time.monotonic() - self._sent_at)
        self._timer = self._loop.call_later(_PAUSE, self._connected)
