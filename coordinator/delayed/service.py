"""The facade of the delayed-message scheduler."""

import asyncio

from coordinator.context import CoordinatorContext
from coordinator.delayed.scheduler import Scheduler
from coordinator.publishing.service import PublishingService


class DelayedService:
    """Create it in the event loop."""

    def __init__(self, context: CoordinatorContext, publishing: PublishingService) -> None:
        self._scheduler = Scheduler(context, publishing.batch_publisher)
        self.failure = self._scheduler.worker.failure
        """The health check."""

    def start(self) -> None:
        """Join the schedulers' group."""
        self._scheduler.worker.start()

    async def stop(self) -> None:
        """Leave the group, so that other coordinators take over at once."""
        await asyncio.to_thread(self._scheduler.stop)
