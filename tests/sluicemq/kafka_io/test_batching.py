"""The pacing rule under simulated loads, and its timer."""

import asyncio
import heapq
import random

import pytest

from sluicemq.kafka_io.batching import Batcher, Pacer

PAUSE, ANSWER = 0.012, 0.002


def simulate(arrivals, follow=lambda _sender: None, pause=PAUSE):
    """Run for ten seconds. `follow` names who sends when a sender has its answer. Returns the batches of waits."""
    pacer, queue, waiting, batches, now = Pacer(), sorted(arrivals), [], [], 0.0
    while (queue or waiting) and now < 10:
        if queue and queue[0][0] < pacer.due_at:
            now, sender = heapq.heappop(queue)
            pacer.add(sender)
            waiting.append((now, sender))
            continue
        now = max(now, pacer.due_at)
        pacer.begin(now, pause)
        batches.append([(sender, now - at) for at, sender in waiting])
        for following in filter(None, (follow(sender) for _, sender in waiting)):
            heapq.heappush(queue, (now + ANSWER, following))
        waiting = []
    return batches


def fleet(rate):
    chance = random.Random(1)
    return [(chance.uniform(0, 10), f"device{chance.randrange(5_000)}") for _ in range(10 * rate)]


def waits(batches, prefix=""):
    return [wait for batch in batches for sender, wait in batch if sender.startswith(prefix)]


@pytest.mark.parametrize("rate", [200, 2_000])
def test_many_clients_share_batches_at_a_bounded_delay(rate):
    batches = simulate(fleet(rate))
    assert len(batches) < 1.15 * 10 / PAUSE
    assert max(waits(batches)) <= PAUSE


def test_nothing_waits_without_a_pause():
    assert max(waits(simulate(fleet(200), pause=0))) == 0


def test_a_lone_message_does_not_wait():
    assert waits(simulate((number / 10, f"device{number}") for number in range(100))) == [0] * 100


@pytest.mark.parametrize("rate", [0, 200])
@pytest.mark.parametrize("turns", [{"app": "app"}, {"app": "app2", "app2": "app"}], ids=["alone", "calls"])
def test_clients_that_wait_for_each_answer_are_not_delayed(turns, rate):
    found = waits(simulate([*fleet(rate), (1, "app")], turns.get), "app")
    assert len(found) > 0.99 * 9 / ANSWER


async def test_the_timer_fires_once_for_a_batch_and_at_the_earliest_deadline():
    fired = asyncio.Queue()
    batcher = Batcher(lambda: fired.put_nowait(batcher.is_due))
    for seconds in (0, 0.01):
        batcher.due_within(3_600)
        batcher.due_within(seconds)
        assert await asyncio.wait_for(fired.get(), 10)
        batcher.add("late")
        await asyncio.sleep(0)
        assert fired.empty()
        batcher.begin_now()
        assert not batcher.is_due


def test_urgent_work_does_not_wait_as_long_as_its_senders_earlier_work():
    pacer = Pacer()
    for sender in range(10):
        pacer.add(sender)
    pacer.begin(1.0, PAUSE)
    pacer.add("device", pauses=6)
    pacer.add("device")
    assert pacer.due_at == 1.0 + PAUSE
