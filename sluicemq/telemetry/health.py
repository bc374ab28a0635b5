"""Health checks: whether a process is ready, which checks fail, and since when.

Checks run only on demand and must return immediately. Wrap one that may block in `CachedCheck`.
"""

import threading
import time
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Any

Clock = Callable[[], float]


@dataclass(frozen=True)
class Failure:
    """The result of a failing check."""

    reason: str
    """One sentence for operators."""
    since: float | None = None
    """Seconds since 1970; defaults to when the failure was first observed."""
    is_degraded: bool = False
    """Whether the process still serves its clients, so that it stays ready."""


Check = Callable[[], Failure | None]
"""Returns None if healthy. It may be called from any thread."""

FRESH_SECONDS = 2.0
"""How long a result is cached."""
WAIT_SECONDS = 0.5
"""How long to wait before falling back to the previous result. Kubernetes probes time out after one second."""
FIRST_WAIT_SECONDS = 3.0
"""How long to wait if there is no previous result."""
TIMEOUT_SECONDS = 5.0
"""A check that runs for longer than this fails."""


class CachedCheck:
    """Runs a blocking check in a thread and caches its result."""

    def __init__(
        self,
        check: Check,
        clock: Clock = time.monotonic,
        now: Clock = time.time,
        *,
        fresh: float = FRESH_SECONDS,
        limit: Callable[[float], float] = float,
    ) -> None:
        """Wrap a check without running it.

        Args:
            check: May block.
            clock: Monotonic seconds.
            now: Seconds since 1970.
            fresh: Seconds for which a result is cached.
            limit: Extends `TIMEOUT_SECONDS`, for a check that waits for a Kafka that may be slow.
        """
        self._limit = limit
        self._check = check
        self._fresh = fresh
        self._clock = clock
        self._now = now
        self._lock = threading.Lock()
        self._finished = threading.Event()
        self._started_at: float | None = None
        self._finished_at: float | None = None
        self._result: Failure | None = None

    def __call__(self) -> Failure | None:
        """Start the check if it is due, wait briefly, and return the latest result."""
        if self.begin():
            self._finished.wait(FIRST_WAIT_SECONDS if self._finished_at is None else WAIT_SECONDS)
        with self._lock:
            started_at = self._started_at
            clock = self._clock()
            if started_at is None:
                return self._result
            waited = clock - started_at
            if waited > self._limit(TIMEOUT_SECONDS) or self._finished_at is None:
                return Failure(f"no response for {waited:.0f} s", self._now() - waited)
            return self._result

    def begin(self) -> bool:
        """Start the check unless the cached result is fresh; returns whether it is running."""
        with self._lock:
            if self._started_at is not None:
                return True
            at = self._clock()
            if self._finished_at is not None and at - self._finished_at < self._fresh:
                return False
            self._started_at = at
            self._finished.clear()
        threading.Thread(target=self._run, name="health-check", daemon=True).start()
        return True

    def _run(self) -> None:
        try:
            found = self._check()
        except Exception as error:  # a check that raises must not count as healthy
            found = Failure(f"the check raised {type(error).__name__}: {error}")
        with self._lock:
            self._result = found
            self._finished_at = self._clock()
            self._started_at = None
            self._finished.set()


class Health:
    """Named checks."""

    def __init__(self, now: Clock = time.time) -> None:
        self._now = now
        self._checks: dict[str, Check] = {}
        self._since: dict[str, float] = {}

    @classmethod
    def of(cls, checks: Mapping[str, Check]) -> Health:
        """These checks, by name."""
        health = cls()
        health._checks.update(checks)
        return health

    @property
    def names(self) -> list[str]:
        """The checks, in the order in which they were added."""
        return list(self._checks)

    def add(self, name: str, check: Check) -> None:
        """Add a check, or replace the one of that name."""
        self._checks[name] = check

    def failures(self, exclude: Collection[str] = ()) -> dict[str, Failure]:
        """Run the checks; returns the failures by name, each with its start time."""
        found: dict[str, Failure] = {}
        checks = {name: check for name, check in list(self._checks.items()) if name not in exclude}
        for check in checks.values():
            if isinstance(check, CachedCheck):
                check.begin()  # start all first, so that they run concurrently
        for name, check in checks.items():
            failure = check()
            if failure is None:
                self._since.pop(name, None)
                continue
            noticed = self._since.setdefault(name, self._now())
            found[name] = replace(failure, since=noticed if failure.since is None else failure.since)
        return found

    def failing(self) -> list[tuple[str, str, int]]:
        """Run the checks; name, reason and start (ms since 1970) of each that fails. Blocks like `failures`."""
        return [
            (name, failure.reason, round(1_000 * (failure.since or 0.0)))
            for name, failure in self.failures().items()
        ]


def degraded(check: Check) -> Check:
    """A check whose failures are reported, but leave the process ready."""
    return lambda: None if (failure := check()) is None else replace(failure, is_degraded=True)


def _status(failures: Collection[Failure]) -> str:
    if not failures:
        return "up"
    return "degraded" if all(failure.is_degraded for failure in failures) else "down"


def report(
    health: Health, failures: Mapping[str, Failure], exclude: Collection[str], now: float
) -> dict[str, Any]:
    """The body of a health response: the overall status, and each check's status, reason, start and duration."""
    checks: dict[str, Any] = {}
    for name in health.names:
        if name in exclude:
            continue
        failure = failures.get(name)
        if failure is None:
            checks[name] = {"status": "up"}
            continue
        since = now if failure.since is None else failure.since
        checks[name] = {
            "status": _status([failure]),
            "reason": failure.reason,
            "since": datetime.fromtimestamp(since, UTC).isoformat(timespec="seconds"),
            "seconds": round(max(now - since, 0.0), 1),
        }
    return {"status": _status(failures.values()), "checks": checks}
