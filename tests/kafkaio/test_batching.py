"""Batching before an append, with timers that the test fires."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

import pytest

from kafkaio.batching import Batcher


class Timers:
    """A fake event loop with a clock and timers."""

    def __init__(self) -> None:
        self.now = 100.0
        self.due: list[tuple[float, Callable[[], None]]] = []

    def time(self) -> float:
        return self.now

    def call_later(self, seconds: float, call: Callable[[], None]) -> None:
        self.due.append((self.now + seconds, call))

    def fire(self) -> float:
        """Fire the only timer; returns its time."""
        [(self.now, call)] = self.due
        self.due.clear()
        call()
        return self.now


@pytest.fixture
def timers(monkeypatch: pytest.MonkeyPatch) -> Timers:
    timers = Timers()
    monkeypatch.setattr(asyncio, "get_running_loop", lambda: timers)
    return timers


class RetriedBatches:
    """Takes all waiting items, or a limited number per batch."""

    def __init__(self, longest: float | None = None, *, room: int = 1_000) -> None:
        self.gathering: Batcher[int] = Batcher(self.append, 0.5, longest)
        self.rounds: list[list[int]] = []
        self.room = room

    def append(self) -> None:
        self.gathering.begin_round()
        items = self.gathering.items
        self.rounds.append([items.popleft() for _ in range(min(self.room, len(items)))])


def test_the_first_item_goes_at_once_and_later_ones_are_batched(timers: Timers) -> None:
    rounds = RetriedBatches()
    for number in range(4):
        rounds.gathering.add(number)
    assert rounds.rounds == [[0]]
    assert timers.fire() == 100.5
    assert rounds.rounds == [[0], [1, 2, 3]]
    timers.now += 0.2
    rounds.gathering.add(4)
    assert timers.fire() == 101.0, "counted from the last round"
    timers.now += 0.5
    rounds.gathering.add(5)
    assert rounds.rounds[2:] == [[4], [5]]
    assert not timers.due


def test_the_linger_time_grows_with_the_batch_size(timers: Timers) -> None:
    rounds = RetriedBatches(longest=1.2)
    for number in range(4):
        rounds.gathering.add(number)
    assert timers.fire() == 100.5  # a batch of three
    rounds.gathering.add(4)
    assert timers.fire() == pytest.approx(101.7)
    rounds.gathering.add(5)
    assert timers.fire() == pytest.approx(102.2), "the round before had one"


def test_items_that_did_not_fit_wait_for_the_callers_retry(timers: Timers) -> None:
    rounds = RetriedBatches(room=0)
    rounds.gathering.add(0)
    rounds.gathering.add(1)
    assert not timers.due
    rounds.room = 2
    rounds.append()
    assert rounds.rounds == [[], [0, 1]]
