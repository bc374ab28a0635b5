"""Caches successful password checks, so that reconnects skip Argon2.

An entry is an HMAC of the stored hash and the password under a random per-process key, never the password itself. A
password change yields a different HMAC. Only successes are cached, so timing reveals no more than the result does.
"""

import hmac
import secrets
import time
from collections.abc import Callable
from threading import Lock

lazy from cachetools import TTLCache


class VerifiedPasswords:
    """A thread-safe cache of at most `limit` entries, each valid for `ttl_seconds` after verification."""

    def __init__(
        self, limit: int = 10_000, ttl_seconds: float = 600, clock: Callable[[], float] = time.monotonic
    ) -> None:
        """`clock` returns seconds."""
        self._secret = secrets.token_bytes(32)
        self._verified = TTLCache[bytes, None](limit, ttl_seconds, clock)
        self._lock = Lock()

    def knows(self, password_hash: str, password: bytes) -> bool:
        """Whether this password was recently verified against this hash."""
        key = self._key(password_hash, password)
        with self._lock:
            return key in self._verified

    def add(self, password_hash: str, password: bytes) -> None:
        """Cache a verified password, unless the limit is 0."""
        if self._verified.maxsize:
            key = self._key(password_hash, password)
            with self._lock:
                self._verified[key] = None

    def _key(self, password_hash: str, password: bytes) -> bytes:
        # Encoded hashes contain no NUL, so the separator is unambiguous.
        return hmac.digest(self._secret, password_hash.encode() + b"\0" + password, "sha256")
