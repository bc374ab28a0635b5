"""Reads queues for a thread that serves many clients, so that only the client or group concerned waits (I27)."""

import logging
import time
from collections import deque
from collections.abc import Callable, Iterable
from concurrent.futures import Future, ThreadPoolExecutor

from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io import KafkaException
from sluicemq.stores.errors import StoreUnavailableError

log = logging.getLogger(__name__)

_MOST_TOGETHER = 2_000  # requests in one pass, whose results become one transaction
_MOST_ALONE = 3  # reads at a time, which bounds the memory and the size of that transaction
_RETRY = 2.0  # seconds
_EXPECTED = (KafkaException, KafkaNotReadyError, StoreUnavailableError)


class BackgroundReads[Request, Result]:
    """Only the serving thread may call it.

    Listing a queue reads the log from the store's position on. That range is the same for all queues, so the listings
    that wait share one pass. Any other read can be long, and has a thread of its own, so that it holds up no listing.
    """

    def __init__(
        self,
        subject: str,
        read_together: Callable[[list[Request]], Iterable[tuple[Request, Result]]],
        read_alone: Callable[[Request], Result],
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        """Prepare the threads.

        Args:
            subject: What is read, for the log.
            read_together: Answers at least one request, and as many as fit into memory. The others wait on.
            read_alone: Answers one request.
            clock: Times the retries.
        """
        self._subject = subject
        self._clock = clock
        self._read_together = read_together
        self._read_alone = read_alone
        self._threads = ThreadPoolExecutor(_MOST_ALONE + 1, "queue-reads")
        self._waiting_together: deque[Request] = deque()
        self._waiting_alone: deque[Request] = deque()
        self._running: dict[Future[list[tuple[Request, Result]]], list[Request]] = {}
        self._shared_pass: Future[list[tuple[Request, Result]]] | None = None
        self._failed: deque[tuple[float, Request]] = deque()

    @property
    def is_busy(self) -> bool:
        """Whether a result is expected soon."""
        return bool(self._running)

    def add(self, request: Request, *, can_share: bool) -> None:
        """Queue a request until `start` has a thread for it."""
        (self._waiting_together if can_share else self._waiting_alone).append(request)

    def start(self) -> None:
        """Begin what there is room for. A result that has not been taken keeps its room."""
        if self._waiting_together and self._shared_pass is None:
            count = min(len(self._waiting_together), _MOST_TOGETHER)
            requests = [self._waiting_together.popleft() for _ in range(count)]
            self._shared_pass = self._threads.submit(lambda: list(self._read_together(requests)))
            self._running[self._shared_pass] = requests
        most_running = _MOST_ALONE + (self._shared_pass is not None)
        while self._waiting_alone and len(self._running) < most_running:
            request = self._waiting_alone.popleft()
            self._running[self._threads.submit(self._answer_alone, request)] = [request]

    def take_results(self) -> list[tuple[Request, Result | None]]:
        """The finished reads. A failed one has the result None, and is held back until it is time to try again."""
        results: list[tuple[Request, Result | None]] = []
        for outcome in [outcome for outcome in self._running if outcome.done()]:
            requests = self._running.pop(outcome)
            if outcome is self._shared_pass:
                self._shared_pass = None
            if (error := outcome.exception()) is not None:
                self._fail(requests, error)
                continue
            results += outcome.result()
            answered = {id(request) for request, _ in outcome.result()}
            unanswered = [request for request in requests if id(request) not in answered]
            self._waiting_together.extendleft(reversed(unanswered))
        while self._failed and self._failed[0][0] <= self._clock():
            results.append((self._failed.popleft()[1], None))
        return results

    def close(self) -> None:
        """Wait for the running reads."""
        self._threads.shutdown(cancel_futures=True)

    def _answer_alone(self, request: Request) -> list[tuple[Request, Result]]:
        return [(request, self._read_alone(request))]

    def _fail(self, requests: list[Request], error: BaseException) -> None:
        if not self._failed:
            traceback = None if isinstance(error, _EXPECTED) else error
            log.warning("Cannot read %s; retrying: %s", self._subject, error, exc_info=traceback)
        retry_at = self._clock() + _RETRY
        self._failed += ((retry_at, request) for request in requests)
