"""The `routes` headers of messages that a thread publishes, behind the barrier of I2."""

import asyncio
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from concurrent.futures import Future

from coordinator.subscriptions.pending_routes import (
    SMALL_HEADER_BYTES,
    PendingRoutes,
    Positions,
    RoutesTooLargeError,
)
from coordinator.subscriptions.view import SubscriptionView
from sluicemq.contracts import retained_record
from sluicemq.contracts.record_sizes import room_for_routes
from sluicemq.kafka_config.errors import KafkaNotReadyError

_STEP = 10.0  # seconds for the event loop to answer
_BATCH_BYTES = 32 << 20  # of headers in one transaction; further large ones wait for the next
_REMEMBERED_WAITS = 20_000  # several batches; a forgotten message only waits for one more table

Header = tuple[str, bytes]

_Answer = tuple[list[Header | RoutesTooLargeError | None], Header, Sequence[Header]]


class RouteWaits:
    """For a thread that reads its waiting messages again for each attempt: when each of them began to wait."""

    def __init__(self) -> None:
        self._waiting_since: dict[Hashable, Positions] = {}

    def ended(self, key: Hashable, error: RoutesTooLargeError, *, is_retained: bool) -> Positions | None:
        """The positions at a message's first attempt, if it needs no routes any more. `key` names it for good."""
        waiting_since = self._waiting_since.setdefault(key, error.positions)
        if len(self._waiting_since) > _REMEMBERED_WAITS:
            del self._waiting_since[next(iter(self._waiting_since))]
        return waiting_since if error.may_omit_routes(waiting_since, is_retained=is_retained) else None


class RouteHeaders:
    """Asks the event loop, which owns the pending routes."""

    def __init__(
        self, view: SubscriptionView, pending: PendingRoutes, read_header: Callable[[], Header]
    ) -> None:
        """`read_header` returns the tail's positions, as a header of retained records."""
        self._view = view
        self._pending = pending
        self._read_header = read_header
        self.subscriptions_read = retained_record.subscriptions_header({})
        """The tail's positions at the last call of `of`."""
        self.version: Sequence[Header] = ()
        """`PendingRoutes.version` for QoS 1 and 2 at that time."""
        self._loop = asyncio.get_running_loop()

    def of(self, messages: Sequence[tuple[str, int, int]]) -> list[Header | RoutesTooLargeError | None]:
        """The `routes` header of each (topic, QoS, record size), with all subscriptions acknowledged before the call.

        An error stands for a message that has to wait.

        Raises:
            KafkaException: Kafka does not answer.
            KafkaNotReadyError: The tail does not catch up.
        """
        if not messages:
            return []
        self._view.catch_up()
        return self._ask(messages)

    def of_system(
        self, messages: Iterable[tuple[str, int, int]]
    ) -> list[Header | RoutesTooLargeError | None] | None:
        """As `of`, for messages under `$SYS/` without RETAIN.

        Returns:
            None if no route is pending there. That usual case neither reads `messages` nor waits for the event loop.
        """
        self._view.catch_up()
        if (version := self._pending.system_version) is None:
            return self._ask(list(messages))
        self.version = version
        return None

    def _ask(self, messages: Sequence[tuple[str, int, int]]) -> list[Header | RoutesTooLargeError | None]:
        answer: Future[_Answer] = Future()
        self._loop.call_soon_threadsafe(
            _answer,
            answer,
            lambda: (list(self._headers(messages)), self._read_header(), self._pending.version(1)),
        )
        try:
            headers, self.subscriptions_read, self.version = answer.result(_STEP)
        except TimeoutError:
            raise KafkaNotReadyError("the event loop does not answer") from None
        return headers

    def _headers(
        self, messages: Sequence[tuple[str, int, int]]
    ) -> Iterator[Header | RoutesTooLargeError | None]:
        left = _BATCH_BYTES
        for topic, qos, size in messages:
            try:
                header = self._pending.header(
                    topic, qos, min(room_for_routes(size), max(left, SMALL_HEADER_BYTES))
                )
            except RoutesTooLargeError as error:
                yield error
            else:
                left -= len(header[1]) if header else 0
                yield header


def _answer(
    future: Future[_Answer],
    ask: Callable[[], _Answer],
) -> None:
    try:
        future.set_result(ask())
    except Exception as error:  # raised in the waiting thread
        future.set_exception(error)
