"""Processes waiting items in batches, and retries a batch that fails."""

import asyncio
import logging
from collections.abc import Awaitable, Callable

from sluicemq.kafka_config.timeouts import Backoff
from sluicemq.telemetry.background import watched

log = logging.getLogger(__name__)


class RetriedBatches[Item]:
    """Items that arrive during a batch join the next one."""

    def __init__(
        self,
        work: Callable[[list[Item]], Awaitable[None]],
        is_wanted: Callable[[Item], bool],
        failures: tuple[type[Exception], ...],
        what: str,
        most: int | None = None,
    ) -> None:
        """Prepare the queue.

        Args:
            work: Processes one batch, which is never empty.
            is_wanted: Filters the items before each attempt.
            failures: The exceptions of an outage. After any other, the items are retried one by one.
            what: What is being read, for the log; `%d` is the number of items.
            most: The largest batch; None for no limit.
        """
        self._work = work
        self._is_wanted = is_wanted
        self._failures = failures
        self._what = what
        self._most = most
        self._waiting: list[Item] = []
        self._task: asyncio.Task[None] | None = None

    def add(self, item: Item) -> None:
        """Queue an item."""
        self._waiting.append(item)
        if self._task is None or self._task.done():
            self._task = watched(asyncio.get_running_loop().create_task(self._run()))

    def stop(self) -> None:
        """Cancel the current batch."""
        if self._task is not None:
            self._task.cancel()

    async def _run(self) -> None:
        backoff = Backoff()
        alone = 0  # the number of items that are still to be tried singly, after an unexpected error
        while self._waiting:
            most = self._most
            if alone:
                most = 1
                alone -= 1
            batch = [item for item in self._waiting[:most] if self._is_wanted(item)]
            del self._waiting[:most]
            try:
                if batch:
                    await self._work(batch)
            except self._failures as error:
                log.warning(f"Cannot read {self._what}; retrying: %s", len(batch), error)
            except Exception as error:  # one client's data must not end the node, or fail the others
                message = f"Cannot read {self._what}; retrying" % len(batch)
                asyncio.get_running_loop().call_exception_handler({"message": message, "exception": error})
                alone = len(self._waiting) + len(batch)
            else:
                backoff.reset()
                continue
            self._waiting += batch
            await asyncio.sleep(backoff.pause())
