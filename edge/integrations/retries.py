"""Keeps a connection up, and reports while it is not."""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import NoReturn

from edge.integrations.errors import IntegrationError
from sluicemq.kafka_config.timeouts import Backoff
from sluicemq.telemetry.integrations import IntegrationStats

FIRST_PAUSE_SECONDS, LONGEST_PAUSE_SECONDS = 0.25, 15.0
RECONNECT_SECONDS = 1.2
"""From one connect to the next, if a message or filter may have ended the first. AWS IoT Core allows one a second."""
STEADY_SECONDS = 3.0
"""A connection has recovered when it has lasted this long. One that fails at its first message has not."""

log = logging.getLogger(__name__)


async def keep_trying(
    attempt: Callable[[Callable[[], None]], Awaitable[None]], stats: IntegrationStats, part: str
) -> NoReturn:
    """Repeat an attempt until cancelled. It calls its argument when it has connected."""
    backoff = Backoff(FIRST_PAUSE_SECONDS, LONGEST_PAUSE_SECONDS)
    loop = asyncio.get_running_loop()
    timers: list[asyncio.TimerHandle] = []

    def recovered() -> None:
        backoff.reset()
        stats.recovered(part)

    try:
        while True:
            may_be_refusal = False
            began_at = loop.time()
            try:
                await attempt(lambda: timers.append(loop.call_later(STEADY_SECONDS, recovered)))
                recovered()
            except IntegrationError as error:
                stats.failed(part, str(error))
                may_be_refusal = error.may_be_refusal
            except Exception as error:  # a bug must not stop the other integrations
                log.exception("Integration %s has failed", stats.name)
                stats.failed(part, f"unexpected {type(error).__name__}; see the worker's log")
            finally:
                while timers:
                    timers.pop().cancel()
            remaining = began_at + min(RECONNECT_SECONDS, LONGEST_PAUSE_SECONDS) - loop.time()
            await asyncio.sleep(remaining if may_be_refusal else backoff.pause())
    finally:
        stats.recovered(part)


async def until_first(*awaitables: Awaitable[object]) -> None:
    """Run them until one returns or raises, and cancel the others."""
    tasks = [asyncio.ensure_future(awaitable) for awaitable in awaitables]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        for task in done:
            task.result()
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
