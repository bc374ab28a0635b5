"""Wall-clock timestamps for records.

A machine's clock may be wrong by any amount. Once a process has learnt the cluster's time, `epoch_ms` follows that, and
ignores steps of the machine's clock. A remote edge learns it from its coordinator, and the others from Kafka.
"""

import time

_UPTIME = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)  # Linux's monotonic clock stops in suspend
_TOLERANCE_MS = 250  # synchronized clocks differ by less

_booted_at: tuple[int, int] | None = None
"""The earliest and the latest time of uptime 0 by the cluster's clock."""


def epoch_ms() -> int:
    """Milliseconds since 1970."""
    now_ms = machine_ms()
    return now_ms if _booted_at is None else now_ms + _correction_ms(_booted_at, now_ms)


def machine_ms() -> int:
    """The same by this machine's clock, however wrong."""
    return time.time_ns() // 1_000_000


def uptime_ms() -> int:
    """A clock that is never set."""
    return time.clock_gettime_ns(_UPTIME) // 1_000_000


def correction_ms() -> int:
    """How far the machine's clock is behind the cluster's; 0 unless it is known to be wrong."""
    return 0 if _booted_at is None else _correction_ms(_booted_at, machine_ms())


def _correction_ms(booted_at: tuple[int, int], now_ms: int) -> int:
    (earliest, latest) = booted_at
    own = now_ms - uptime_ms()
    return 0 if earliest - _TOLERANCE_MS <= own <= latest + _TOLERANCE_MS else earliest - own


def set_cluster_time(now_ms: int, max_age_ms: int) -> None:
    """Tell this process what the cluster's clock showed at most `max_age_ms` ago."""
    set_booted_at(now_ms - uptime_ms(), max_age_ms)


def set_booted_at(at_ms: int, margin_ms: int = 0) -> None:
    """Tell this process the cluster's time at uptime 0, which may be up to `margin_ms` later."""
    global _booted_at
    _booted_at = at_ms, at_ms + margin_ms
