"""Runs an owner's reads of queues in the background, so that no CONNECT waits for another client's queue (I27)."""

import time
from collections.abc import Callable, Collection, Iterator

from coordinator.background_reads import BackgroundReads
from coordinator.sessions.returns.reader import QueueReader
from coordinator.sessions.returns.state import Portion, Read, ShareReturns
from coordinator.subscriptions.groups import ShareGroups

_RECHECK = 0.4  # seconds between looks at the groups of members that are alone

Results = dict[ShareReturns, list[tuple[Read, Portion | None]]]
"""By partition, the arguments of `ShareReturns.take`."""
_Request = tuple[ShareReturns, Read]


class ReturnScheduler:
    """Use it in the owner's thread."""

    def __init__(
        self, reader: QueueReader, groups: ShareGroups, clock: Callable[[], float] = time.monotonic
    ) -> None:
        self._reader = reader
        self.groups = groups
        self._clock = clock
        self._reads: BackgroundReads[_Request, Portion] = BackgroundReads(
            "the messages that members return to their share groups",
            self._list_queues,
            lambda request: reader.read(request[1]),
            clock,
        )
        self._recheck_at = 0.0

    @property
    def is_busy(self) -> bool:
        """Whether a result is expected soon."""
        return self._reads.is_busy

    def start(self, partitions: Collection[ShareReturns]) -> None:
        """Begin the reads that are due. Call it only when all effects are committed."""
        if self._clock() >= self._recheck_at:
            self._recheck_at = self._clock() + _RECHECK
            for returns in partitions:
                returns.check_alone(self.groups.has_taker, self.groups.version)
        for returns in partitions:
            while read := returns.next_read(self.groups.has_taker):
                self._reads.add((returns, read), can_share=read.needs_listing)
        self._reads.start()

    def results(self) -> Results:
        """Take the finished reads."""
        results: Results = {}
        for (returns, read), portion in self._reads.take_results():
            results.setdefault(returns, []).append((read, portion))
        return results

    def close(self) -> None:
        """Wait for the running reads."""
        self._reads.close()

    def _list_queues(self, requests: list[_Request]) -> Iterator[tuple[_Request, Portion]]:
        """A partition that was loaded anew can repeat a client's request. The second waits for the next pass."""
        by_client = {request[1].client_id: request for request in requests}
        for read, portion in self._reader.first_portions([read for _, read in by_client.values()]):
            yield by_client[read.client_id], portion
