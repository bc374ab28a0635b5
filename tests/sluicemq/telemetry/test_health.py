"""Health checks, including those that hang or raise."""

import threading

import pytest

from sluicemq.telemetry import health
from sluicemq.telemetry.health import CachedCheck, Failure, Health, report


def test_failures_report_their_cause_and_start_time() -> None:
    now, wrong = 1_000.0, dict[str, Failure | None]({"a": None, "b": Failure("b is wrong")})
    checks = Health(lambda: now)
    for name in wrong:
        checks.add(name, lambda name=name: wrong[name])  # type: ignore[misc]
    assert checks.failures() == {"b": Failure("b is wrong", 1_000.0)}
    now = 1_030.0
    assert checks.failures() == {"b": Failure("b is wrong", 1_000.0)}
    told = report(checks, checks.failures(), (), 1_030.0)
    assert told == {
        "status": "down",
        "checks": {
            "a": {"status": "up"},
            "b": {
                "status": "down", "reason": "b is wrong", "since": "1970-01-01T00:16:40+00:00", "seconds": 30.0,
            },
        },
    }  # fmt: skip
    assert checks.failures(exclude=["b"]) == {}
    assert report(checks, {}, ["b"], now) == {"status": "up", "checks": {"a": {"status": "up"}}}
    wrong["b"] = None
    assert checks.failures() == {}
    now, wrong["b"] = 1_060.0, Failure("again")
    assert checks.failures() == {"b": Failure("again", 1_060.0)}, "what was over has begun anew"
    wrong["b"] = Failure("it knows better", 7.0)
    assert checks.failures()["b"].since == 7.0


def test_a_hanging_check_fails_and_recovers(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("WAIT_SECONDS", "FIRST_WAIT_SECONDS"):
        monkeypatch.setattr(health, name, 0.01)
    clock, may_answer, asked = 0.0, threading.Event(), threading.Semaphore(0)

    def check() -> Failure | None:
        asked.release()
        assert may_answer.wait(120)
        return None

    hanging = CachedCheck(check, lambda: clock, lambda: 5_000.0 + clock)
    first = hanging()
    assert first is not None, "nobody knows yet"
    assert asked.acquire(timeout=120)
    clock = 30.0
    assert hanging() == Failure("no response for 30 s", 5_000.0)
    assert not asked.acquire(blocking=False), "it is not asked a second time meanwhile"
    monkeypatch.setattr(health, "FIRST_WAIT_SECONDS", 120.0)
    may_answer.set()
    assert hanging() is None
    assert hanging() is None
    assert not asked.acquire(blocking=False), "an answer is good for a while"


def test_the_last_result_is_served_until_the_check_times_out(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(health, "WAIT_SECONDS", 0.01)
    clock, may_answer = 0.0, threading.Event()
    may_answer.set()
    found: Failure | None = None

    def check() -> Failure | None:
        assert may_answer.wait(120)
        return found

    asked = CachedCheck(check, lambda: clock)
    assert asked() is None
    may_answer.clear()
    clock = health.FRESH_SECONDS + 1
    assert asked() is None, "as it was, since the answer may come any moment"
    clock += health.TIMEOUT_SECONDS + 1
    assert asked() is not None
    found = Failure("gone")
    monkeypatch.setattr(health, "WAIT_SECONDS", 120.0)
    may_answer.set()
    assert asked() == Failure("gone")


def test_a_check_has_longer_while_kafka_is_slow(monkeypatch):
    monkeypatch.setattr(health, "WAIT_SECONDS", 0.01)
    clock, may_answer = 0.0, threading.Semaphore(1)
    asked = CachedCheck(
        lambda: may_answer.acquire() and None, lambda: clock, limit=lambda seconds: seconds + 10
    )
    assert asked() is None
    clock = health.FRESH_SECONDS + 1
    asked.begin()
    clock += health.TIMEOUT_SECONDS + 1
    assert asked() is None
    clock += 10
    assert asked() is not None
    may_answer.release()


def test_a_check_that_raises_fails() -> None:
    def check() -> Failure | None:
        raise ZeroDivisionError("by zero")

    failure = CachedCheck(check)()
    assert "ZeroDivisionError" in failure.reason
