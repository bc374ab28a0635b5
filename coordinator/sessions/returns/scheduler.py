"""Runs an owner's reads of queues in the background, so that no CONNECT waits for the store or for a long queue."""

from __future__ import annotations

import logging
import time
from collections import deque
from collections.abc import Callable, Collection
from concurrent.futures import Future, ThreadPoolExecutor

from coordinator.sessions.returns.reader import QueueReader
from coordinator.sessions.returns.state import Portion, Read, ShareReturns
from coordinator.subscriptions.groups import ShareGroups
from kafkaio import KafkaException
from sluicemq.kafka.errors import KafkaNotReadyError
from stores.errors import StoreUnavailableError

log = logging.getLogger(__name__)

_READS = 4  # at a time, which bounds the memory and the size of a transaction
_RETRY = 2.0  # seconds
_RECHECK = 0.4  # seconds between looks at the groups of members that are alone
_EXPECTED = (KafkaException, KafkaNotReadyError, StoreUnavailableError)

Results = dict[ShareReturns, list[tuple[Read, Portion | None]]]
"""By partition, the arguments of `ShareReturns.take`."""


class ReturnScheduler:
    """Use it in the owner's thread."""

    def __init__(
        self, reader: QueueReader, groups: ShareGroups, clock: Callable[[], float] = time.monotonic
    ) -> None:
        self._reader, self._groups, self._clock = reader, groups, clock
        self._threads = ThreadPoolExecutor(_READS, "share-returns")
        self._running: dict[Future[Portion], tuple[ShareReturns, Read]] = {}
        self._failed: deque[tuple[float, ShareReturns, Read]] = deque()
        self._recheck_at, self._turn = 0.0, 0

    @property
    def is_busy(self) -> bool:
        """Whether a result is expected soon."""
        return bool(self._running)

    def start(self, partitions: Collection[ShareReturns]) -> None:
        """Begin the reads that are due. Call it only when all effects are committed."""
        if self._clock() >= self._recheck_at:
            self._recheck_at = self._clock() + _RECHECK
            for returns in partitions:
                returns.check_alone(self._groups.has_taker, self._groups.version)
        in_turn, self._turn = deque(partitions), self._turn + 1
        in_turn.rotate(self._turn)
        for returns in in_turn:
            while len(self._running) < _READS and (read := returns.next_read(self._groups.has_taker)):
                self._running[self._threads.submit(self._reader.read, read)] = returns, read

    def results(self) -> Results:
        """Take the finished reads. A failure is held back until it is time to retry."""
        results: Results = {}
        for outcome in [one for one in self._running if one.done()]:
            returns, read = self._running.pop(outcome)
            if (error := outcome.exception()) is None:
                results.setdefault(returns, []).append((read, outcome.result()))
                continue
            if not self._failed:
                log.warning(
                    "Cannot return the messages of client %s to its share groups; retrying: %s",
                    read.client_id,
                    error,
                    exc_info=None if isinstance(error, _EXPECTED) else error,
                    extra={"client": read.client_id},
                )
            self._failed.append((self._clock() + _RETRY, returns, read))
        while self._failed and self._failed[0][0] <= self._clock():
            _, returns, read = self._failed.popleft()
            results.setdefault(returns, []).append((read, None))
        return results

    def close(self) -> None:
        """Wait for the running reads."""
        self._threads.shutdown(cancel_futures=True)
