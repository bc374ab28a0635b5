"""The connection ends for which an owner publishes something: a will, or presence."""

import asyncio
from contextlib import suppress

from sluicemq.contracts.link.port import Done, Result


class AwaitedEnds:
    """Where their events are in the owners' log, so that a stopping gateway can wait for the owners."""

    def __init__(self) -> None:
        self._offsets: dict[int, int] = {}
        self._unwritten = 0
        self._all_written = asyncio.Event()

    @property
    def unwritten(self) -> int:
        """How many are not in the owners' log yet."""
        return self._unwritten

    def sending(self) -> Done:
        """The callback for such an event."""
        self._unwritten += 1
        self._all_written.clear()
        return self._written

    async def last_offsets(self, seconds: float) -> dict[int, int]:
        """By partition, the offset of the last such event. Waits this long at most for those on their way."""
        if self._unwritten:
            with suppress(TimeoutError):
                await asyncio.wait_for(self._all_written.wait(), seconds)
        return dict(self._offsets)

    def _written(self, result: Result) -> None:
        if result.offset >= 0:
            self._offsets[result.partition] = result.offset
        self._unwritten -= 1
        if not self._unwritten:
            self._all_written.set()
