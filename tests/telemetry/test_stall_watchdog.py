"""A frozen process finds out before it acts; a busy event loop is not a freeze."""

from __future__ import annotations

import threading

import pytest

from telemetry.stall_watchdog import StallWatchdog


async def test_a_late_look_counts_as_away_once() -> None:
    now, away = [100.0], []
    pulse = StallWatchdog(5.5, lambda: away.append(now[0]), lambda: now[0])
    now[0] = 105.4
    pulse.check()
    assert not away
    now[0] = 105.6
    pulse.check()
    pulse.check()
    assert away == [105.6]
    now[0] = 111.2
    pulse.check()
    assert away == [105.6, 111.2]
    pulse.stop()


@pytest.mark.parametrize(("steps", "freezes"), [([1] * 20, 0), ([1, 18, 1], 1)], ids=["busy", "frozen"])
async def test_a_blocked_loop_counts_only_if_threads_stopped_too(monkeypatch, steps, freezes):
    monkeypatch.setattr("telemetry.stall_watchdog._BEAT", 0.001)
    loop_thread, finished = threading.current_thread(), threading.Event()
    now, remaining, frozen = [0], list(steps), []

    def clock():
        if threading.current_thread() is not loop_thread:
            if remaining:
                now[0] += remaining.pop(0)
            else:
                finished.set()
        return now[0]

    pulse = StallWatchdog(5.5, lambda: frozen.append(now[0]), clock)
    assert finished.wait(10)  # blocks the loop
    pulse.check()
    pulse.stop()
    assert len(frozen) == freezes
    assert pulse.still_for > 19
