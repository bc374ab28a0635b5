"""Rate limits for failed logins."""

import math
import time
from http import HTTPStatus

from fastapi import Request
from limits import RateLimitItemPerMinute
from limits.storage import MemoryStorage
from limits.strategies import MovingWindowRateLimiter

from admin.api.problems import ProblemError

PER_USER = RateLimitItemPerMinute(5)
"""Failed logins for one user name."""
PER_ADDRESS = RateLimitItemPerMinute(20)
"""Failed logins from one address, for any user names."""


class LoginAttempts:
    """Counts failed logins per process."""

    def __init__(self) -> None:
        self._limiter = MovingWindowRateLimiter(MemoryStorage())

    def seconds_to_wait(self, name: str, address: str) -> int:
        """Return the seconds until this user may try again from this address; 0 if not limited."""
        waits = [0]
        for limit, key in _keys(name, address):
            if not self._limiter.test(limit, key):
                waits.append(math.ceil(self._limiter.get_window_stats(limit, key).reset_time - time.time()))
        return max(waits)

    def check(self, name: str, address: str) -> None:
        """Raise a 429 `ProblemError` if the user or the address is limited."""
        if wait := self.seconds_to_wait(name, address):
            raise ProblemError(
                HTTPStatus.TOO_MANY_REQUESTS,
                f"too many failed logins: try again in {wait} s",
                {"Retry-After": str(wait)},
            )

    def note_failure(self, name: str, address: str) -> None:
        """Record a failed login."""
        for limit, key in _keys(name, address):
            self._limiter.hit(limit, key)


def address_of(request: Request) -> str:
    """The address that a request's failures are counted under."""
    return request.client.host if request.client else ""


def _keys(name: str, address: str) -> tuple[tuple[RateLimitItemPerMinute, str], ...]:
    return (PER_USER, f"user {name[:255]}"), (PER_ADDRESS, f"address {address}")
