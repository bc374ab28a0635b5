"""Runs each connection's subscription changes in order, a bounded amount per event loop iteration (I10, I15).

Large changes are split into steps, and consecutive steps with the same handler are merged into a batch. So the cost of
a filter hardly depends on how filters are packed into packets. Several batches may wait for Kafka at once.
"""

import asyncio
import logging
from collections import deque
from collections.abc import Callable, Coroutine, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from edge.gateway.connections.connection import Connection
from edge.mqtt.reason_codes import ReasonCode

log = logging.getLogger(__name__)

BATCH = 250
"""Filters of one connection per loop iteration: about 10 ms."""
WINDOW = 1_000
"""Filters of one connection that may wait for Kafka. Their acknowledgements can arrive in one iteration."""
_MIN_COST = 25  # of a batch, in filters: after ten small ones in an iteration, the rest queue up and merge
_FILTER_LENGTH = 256  # characters that count as one more filter, which bounds a batch's bytes

Done = Callable[[], None]
Blocking = Coroutine[Any, Any, None] | None
type Handler[Item] = Callable[[Connection, list[Item], Done], Blocking]
"""Applies a batch and calls `Done` when it is acknowledged. If it returns a coroutine, later steps wait for that."""


def slices(filters: Sequence[str]) -> Iterator[slice]:
    """Split filters into runs that each fit into a batch."""
    start = weight = 0
    for end, filter in enumerate(filters, 1):
        weight += _weight(filter)
        if weight >= BATCH or end == len(filters):
            yield slice(start, end)
            start = end
            weight = 0


def _weight(filter: str) -> int:
    return 1 + len(filter) // _FILTER_LENGTH


@dataclass(slots=True)
class _Step:
    handler: Handler[Any]
    item: object
    weight: int


@dataclass(slots=True, eq=False)
class _Batch:
    handler: Handler[Any]
    items: list[object] = field(default_factory=list)
    weight: int = 0


class WorkQueues:
    """A queue for each connection that has unfinished changes."""

    def __init__(self) -> None:
        self._queues: dict[Connection, _Queue] = {}

    def put[Item](
        self, connection: Connection, handler: Handler[Item], item: Item, filters: Sequence[str]
    ) -> None:
        """Add a step; it runs at once if the connection's queue is idle.

        Args:
            connection: Whose step it is.
            handler: Receives the item, possibly together with those of neighbouring steps.
            item: The handler's argument.
            filters: Those that the step changes; at most one of `slices`.
        """
        queue = self._queues.get(connection)
        if queue is None:
            queue = self._queues[connection] = _Queue(connection, partial(self._queues.pop, connection))
        queue.put(_Step(handler, item, sum(map(_weight, filters))))

    def then(self, connection: Connection, callback: Done) -> None:
        """Call back once the steps added so far have run. They may not be acknowledged yet."""
        if (queue := self._queues.get(connection)) is not None and queue.has_steps:
            self.put(connection, _call_each, callback, ())
        else:
            callback()

    def abandon_acknowledgements(self, connection: Connection) -> None:
        """Stop waiting for the batches that have run, because the connection is closed. Queued steps still run."""
        if (queue := self._queues.get(connection)) is not None:
            queue.abandon_acknowledgements()

    def stop(self) -> None:
        """Drop all steps."""
        for queue in self._queues.values():
            queue.stop()


def _call_each(_: Connection, callbacks: list[Done], done: Done) -> None:
    for callback in callbacks:
        callback()
    done()


class _Queue:
    """One connection's steps."""

    def __init__(self, connection: Connection, on_idle: Callable[[], object]) -> None:
        self._connection = connection
        self._on_idle = on_idle
        self._loop = asyncio.get_running_loop()
        self._steps: deque[_Step] = deque()
        self._unacknowledged: set[_Batch] = set()
        self._window = WINDOW
        self._budget = BATCH
        self._task: asyncio.Task[None] | None = None
        self._is_running = self._is_scheduled = False

    @property
    def has_steps(self) -> bool:
        """Whether a step is waiting or running."""
        return bool(self._steps) or self._is_running or self._task is not None

    def put(self, step: _Step) -> None:
        self._steps.append(step)
        if not self._is_running:
            self._run()

    def abandon_acknowledgements(self) -> None:
        for batch in list(self._unacknowledged):
            self._acknowledged(batch)

    def stop(self) -> None:
        self._steps.clear()
        if self._task is not None:
            self._task.cancel()

    def _run(self) -> None:
        self._is_running = True
        while self._task is None and self._budget > 0 and self._window > 0 and self._steps:
            batch = self._take_batch()
            self._unacknowledged.add(batch)
            self._window -= batch.weight
            if batch.weight:
                self._budget -= max(batch.weight, _MIN_COST)
            self._schedule()
            self._start(batch)
        self._is_running = False

    def _take_batch(self) -> _Batch:
        batch = _Batch(self._steps[0].handler)
        while batch.weight < BATCH and self._steps and self._steps[0].handler == batch.handler:
            step = self._steps.popleft()
            batch.items.append(step.item)
            batch.weight += step.weight
        return batch

    def _start(self, batch: _Batch) -> None:
        try:
            blocking = batch.handler(self._connection, batch.items, partial(self._acknowledged, batch))
        except Exception as error:
            self._failed(batch, error)
            return
        if blocking is not None:
            self._task = self._loop.create_task(blocking)
            self._task.add_done_callback(partial(self._unblocked, batch))

    def _unblocked(self, batch: _Batch, task: asyncio.Task[None]) -> None:
        self._task = None
        self._schedule()
        if not task.cancelled() and (error := task.exception()) is not None:
            self._failed(batch, error)

    def _failed(self, batch: _Batch, error: BaseException) -> None:
        """The queue must continue, or the session would never be released."""
        log.error("Cannot change the subscriptions of %r", self._connection.client_id[:80], exc_info=error)
        self._acknowledged(batch)
        self._connection.disconnect_soon(ReasonCode.UNSPECIFIED_ERROR)

    def _acknowledged(self, batch: _Batch) -> None:
        if batch in self._unacknowledged:
            self._unacknowledged.remove(batch)
            self._window += batch.weight
            self._schedule()

    def _schedule(self) -> None:
        if not self._is_scheduled:
            self._is_scheduled = True
            self._loop.call_soon(self._next_iteration)

    def _next_iteration(self) -> None:
        self._is_scheduled = False
        self._budget = BATCH
        if self._steps:
            self._run()
        elif not self._unacknowledged and self._task is None:
            self._on_idle()
