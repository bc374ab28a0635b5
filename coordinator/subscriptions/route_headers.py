"""The `routes` headers of messages that a thread publishes, behind the barrier of I2."""

import asyncio
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Future
from functools import partial

from coordinator.subscriptions.pending_routes import (
    SMALL_HEADER_BYTES,
    PendingRoutes,
    RoutedMessage,
    RoutesTooLargeError,
)
from coordinator.subscriptions.view import SubscriptionView
from sluicemq.contracts.record_sizes import room_for_routes
from sluicemq.kafka_config.errors import KafkaNotReadyError

_STEP = 10.0  # seconds for the event loop to answer
_BATCH_BYTES = 32 << 20  # of headers in one transaction; routing more takes longer than loading a new table

Header = tuple[str, bytes]
MakeRoom = Callable[[Iterable[RoutedMessage], Callable[[], None]], None]
"""`RoutePruner.make_room`."""

_Answer = tuple[list[Header | None], Sequence[Header]]


class RouteHeaders:
    """Asks the event loop, which owns the pending routes."""

    def __init__(self, view: SubscriptionView, pending: PendingRoutes, make_room: MakeRoom) -> None:
        self._view = view
        self._pending = pending
        self._make_room = make_room
        self.version: Sequence[Header] = ()
        """`PendingRoutes.version` for QoS 1 and 2 at the last call of `of`."""
        self._loop = asyncio.get_running_loop()

    def of(
        self, messages: Sequence[tuple[str, int, int]], *, are_retained: bool = False
    ) -> list[Header | None]:
        """The `routes` header of each (topic, QoS, record size), with all subscriptions acknowledged before the call.

        Raises:
            KafkaException: Kafka does not answer.
            KafkaNotReadyError: The tail does not catch up.
        """
        if not messages:
            return []
        self._view.catch_up()
        return self._ask(messages, are_retained)

    def of_system(self, messages: Iterable[tuple[str, int, int]]) -> list[Header | None] | None:
        """As `of`, for messages under `$SYS/` without RETAIN.

        Returns:
            None if no route is pending there. That usual case neither reads `messages` nor waits for the event loop.
        """
        self._view.catch_up()
        if (version := self._pending.system_version) is None:
            return self._ask(list(messages), are_retained=False)
        self.version = version
        return None

    def _ask(self, messages: Sequence[tuple[str, int, int]], are_retained: bool) -> list[Header | None]:
        answer: Future[_Answer] = Future()
        self._loop.call_soon_threadsafe(self._answer, answer, messages, are_retained)
        try:
            headers, self.version = answer.result(_STEP)
        except TimeoutError:
            raise KafkaNotReadyError("the event loop does not answer") from None
        return headers

    def _answer(
        self, answer: Future[_Answer], messages: Sequence[tuple[str, int, int]], are_retained: bool
    ) -> None:
        try:
            answer.set_result((list(self._headers(messages, are_retained)), self._pending.version(1)))
        except RoutesTooLargeError:
            routed = {(topic, qos, are_retained) for topic, qos, _ in messages}
            self._make_room(routed, partial(self._answer, answer, messages, are_retained))
        except Exception as error:  # raised in the waiting thread
            answer.set_exception(error)

    def _headers(
        self, messages: Sequence[tuple[str, int, int]], are_retained: bool
    ) -> Iterator[Header | None]:
        left = _BATCH_BYTES
        for topic, qos, size in messages:
            room = min(room_for_routes(size), max(left, SMALL_HEADER_BYTES))
            header = self._pending.header(topic, qos, room, is_retained=are_retained)
            left -= len(header[1]) if header else 0
            yield header
