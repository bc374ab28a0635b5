"""Recognizes a bridge's own messages when a broker without No Local sends them back. No I/O.

Equal messages are interchangeable, so it does not matter if another publisher's is taken for the echo: the echo then
passes in its place. That fails if the echo never comes, so expectations last briefly, and for one connection.
"""

from collections import Counter
from hashlib import blake2b

ECHO_SECONDS = 30.0
"""An expectation lasts for up to twice this time."""
MAX_EXPECTED = 50_000


class Echoes:
    """Two generations of digests. An unexpected echo is a repeat, which No Local here keeps from looping."""

    def __init__(self) -> None:
        self._older = Counter[bytes]()
        self._newer = Counter[bytes]()
        self._began_at = 0.0

    def expect(self, topic: str, payload: bytes, qos: int, now: float) -> None:
        """Note a message that the broker will send back with this QoS."""
        self._age(now)
        self._newer[_digest(topic, payload, qos)] += 1

    def take(self, topic: str, payload: bytes, qos: int, now: float) -> bool:
        """Whether a message was expected, which it then is once less."""
        self._age(now)
        digest = _digest(topic, payload, qos)
        for generation in self._older, self._newer:
            if count := generation.pop(digest, 0):
                if count > 1:
                    generation[digest] = count - 1
                return True
        return False

    def _age(self, now: float) -> None:
        age = now - self._began_at
        if age >= 2 * ECHO_SECONDS:
            self._older = Counter()
            self._newer = Counter()
            self._began_at = now
        elif age >= ECHO_SECONDS or len(self._newer) >= MAX_EXPECTED:
            self._older = self._newer
            self._newer = Counter()
            self._began_at += min(age, ECHO_SECONDS)


def _digest(topic: str, payload: bytes, qos: int) -> bytes:
    return blake2b(f"{qos}{topic}\0".encode() + payload, digest_size=16).digest()
