"""The roaming client's milestones; tests/live runs the client on a real stack."""

import asyncio

from admin.demo.roaming import PublishCounter


async def test_milestones() -> None:
    milestones = PublishCounter()
    waiting = [asyncio.ensure_future(milestones.reached(number)) for number in (10, 20)]
    await asyncio.sleep(0)
    milestones.update(9)
    await asyncio.sleep(0)
    assert not any(future.done() for future in waiting)
    milestones.update(15)
    await waiting[0]
    assert not waiting[1].done()
    milestones.update(25)
    await waiting[1]
    await milestones.reached(25)
