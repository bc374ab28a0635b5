"""A frozen process finds out before it acts; a busy event loop is not a freeze."""

import threading

import pytest

from sluicemq.telemetry.stall_watchdog import StallWatchdog
from tests.live.peers import eventually


async def test_a_late_check_reports_one_freeze() -> None:
    now, away = [100.0], []
    watchdog = StallWatchdog(5.5, lambda: now[0])
    watchdog.on_frozen(lambda: away.append(now[0]))
    now[0] = 105.4
    watchdog.check()
    assert not away
    now[0] = 105.6
    watchdog.check()
    watchdog.check()
    assert away == [105.6]
    now[0] = 111.2
    watchdog.check()
    assert away == [105.6, 111.2]
    watchdog.stop()
    now[0] = 120.0  # without its thread, a slow shutdown would look like a freeze
    watchdog.check()
    assert away == [105.6, 111.2]


@pytest.mark.parametrize(("steps", "freezes"), [([1] * 20, 0), ([1, 18, 1], 1)], ids=["busy", "frozen"])
async def test_a_blocked_loop_counts_only_if_threads_stopped_too(monkeypatch, steps, freezes):
    monkeypatch.setattr("sluicemq.telemetry.stall_watchdog._BEAT", 0.001)
    loop_thread, finished = threading.current_thread(), threading.Event()
    now, remaining, frozen = [0], list(steps), []

    def clock():
        if threading.current_thread() is not loop_thread:
            if remaining:
                now[0] += remaining.pop(0)
            else:
                finished.set()
        return now[0]

    watchdog = StallWatchdog(5.5, clock)
    watchdog.on_frozen(lambda: frozen.append(now[0]))
    assert finished.wait(10)  # blocks the loop
    watchdog.check()
    watchdog.stop()
    assert len(frozen) == freezes


@pytest.mark.parametrize(("limit", "reports"), [(600, 2), (None, 0)])
async def test_each_long_kafka_outage_is_reported_once(monkeypatch, limit, reports):
    monkeypatch.setattr("sluicemq.telemetry.stall_watchdog._BEAT", 0.001)
    stalls, reported = [60, 3_100, 3_200, 0, 3_100], []
    watchdog = StallWatchdog(limit, stalled_for=lambda: stalls.pop(0) if stalls else 0)
    watchdog.on_frozen(lambda: reported.append(True))
    await eventually(lambda: not stalls, "five beats")
    watchdog.stop()
    assert len(reported) == reports


async def test_without_a_limit_no_freeze_is_reported():
    frozen = []
    watchdog = StallWatchdog(None, iter([0, 3_600]).__next__)
    watchdog.on_frozen(lambda: frozen.append(True))
    watchdog.check()
    watchdog.stop()
    assert not frozen
