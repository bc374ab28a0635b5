"""Delayed messages while gateways die: each is published once, unless it was cancelled."""

import asyncio
import itertools
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from functools import partial

from admin.clients.administered import open_clients
from admin.clients.errors import ClusterTimeoutError, ConflictError, NotReadyError
from sluicemq.contracts.wall_clock import epoch_ms
from tests.live.failures.conftest import PARTITIONS
from tests.live.failures.kills import Scene
from tests.live.peers import eventually, sibling

SECONDS = range(2, 10)
EACH = 25


async def delayed_messages_are_published_once(scene: Scene) -> None:
    """Messages fall due in all partitions over several seconds, so the kill interrupts some of them."""
    subscriber, first, second = (
        await scene.connect(scene.near),
        await scene.connect(scene.near),
        await scene.connect(scene.far),
    )
    root = scene.topic.split("/")[0]
    await subscriber.subscribe(f"{root}/#", qos=2)
    sent: list[str] = []
    for number in range(EACH):
        for seconds in SECONDS:
            name = f"{root}/{number % PARTITIONS}"
            sent.append(f"{seconds}.{number:02}")
            publisher = first if seconds % 2 else second
            assert await publisher.publish(f"$delayed/{seconds}/{name}", sent[-1], 2) == 0
    came = await subscriber.payloads()
    await scene.kill()
    came += await subscriber.payloads(len(sent) - 1, 120)
    await scene.restart()
    witness = await scene.connect(scene.near)
    fences = [
        sibling(f"{root}/{number}", f"{root}/fence{number}/", PARTITIONS) for number in range(PARTITIONS)
    ]
    for fence in fences:  # these follow the messages in every partition
        await witness.publish(fence, "fence", 1)
    assert await subscriber.payloads(PARTITIONS) == ["fence"] * PARTITIONS
    assert sorted(came) == sorted(sent)


async def cancellations_report_the_truth(scene: Scene) -> None:
    """Cancellations reach all partitions around the due times, before the kill and while the schedulers move."""
    peer, root = await scene.connect(scene.near), scene.topic.split("/")[0]
    await peer.subscribe(f"{root}/#", qos=2)
    delays = {f"{root}/{number}": 3 + number % 8 for number in range(24)}
    distant = {f"{root}/distant{number}": 3_600 for number in range(8)}
    delays |= distant
    with closing(open_clients(scene.stack.kafka, scene.stack.topics.prefix, None)) as clients:
        threads, waiting = ThreadPoolExecutor(len(delays)), {}

        def is_listed(topic):
            waiting.update(
                {message.topic: message for message in clients.view.delayed.find(f"{root}/*", 0, 100)[1]}
            )
            return topic in waiting

        async def is_cancelled(message, lead_ms):
            if message.topic in distant:
                await scene.killed.wait()
            else:
                await asyncio.sleep((message.due_at_ms - lead_ms - epoch_ms()) / 1_000)
            while True:
                with suppress(ClusterTimeoutError, NotReadyError):
                    try:
                        await asyncio.wrap_future(
                            threads.submit(clients.cancel_delayed, message.topic, message.id)
                        )
                    except ConflictError:
                        return False
                    return True
                await asyncio.sleep(0.2)

        await eventually(lambda: clients.view.follower.status().state == "up", "the view", 120)
        for topic, seconds in delays.items():
            assert await peer.publish(f"$delayed/{seconds}/{topic}", topic, 1) == 0
        for topic in distant:  # a slow machine may publish some of the others before they are seen
            assert await asyncio.to_thread(clients.view.follower.wait_for, partial(is_listed, topic), 120)
        leads_ms = itertools.cycle((100, 10, 0, -10, -500))
        cancelling = asyncio.gather(*map(is_cancelled, waiting.values(), leads_ms, strict=False))
        await scene.restart()
        cancelled = set(itertools.compress(waiting, await cancelling))
        threads.shutdown()
    assert cancelled >= distant.keys()
    for topic in delays:  # each is due after its topic's message, in the same scheduler
        assert await peer.publish(f"$delayed/1/{topic}", "fence", 1) == 0
    expected = [*delays.keys() - cancelled, *["fence"] * len(delays)]
    assert sorted(await peer.payloads(len(expected), 120)) == sorted(expected)
