"""Group commit: what arrives during one fsync shares the next. Without room, it waits in memory, unacknowledged."""

import asyncio
import logging
import math
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial

from msgspec import Raw

from edge.gateway.spool.backlog import SpoolBacklog
from edge.gateway.spool.batches import Batch, encode_message, join_messages
from edge.gateway.spool.errors import SpoolWriteError
from sluicemq.contracts.link.port import Done, InboundMessage, Result
from sluicemq.contracts.wall_clock import uptime_ms
from sluicemq.telemetry.background import watched
from sluicemq.telemetry.log_throttle import LogThrottle

log = logging.getLogger(__name__)

DURABLE = Result()
_BATCH_BYTES = 32 << 10  # the least that the drain sends at once: half a second at 500 kbit/s
_COMMIT_BYTES = 1 << 20  # bounds the write-ahead log, and the event loop's pause for the acknowledgements
_PAUSE = 0.25  # seconds before a retry, and before a commit that only deletes
_LOG_INTERVAL = 30.0  # seconds; a full spool that drains stops and resumes all the time


@dataclass(slots=True)
class _Group:
    """A future batch, and the notes that must become durable with it."""

    first: int
    messages: list[Raw] = field(default_factory=list)
    size: int = 0
    notes: dict[str, bytes | None] = field(default_factory=dict)
    callbacks: list[Done] = field(default_factory=list)
    is_sealed: bool = False
    """A failed commit may have reached the disk, so a retry must write the same rows."""


class SpoolWriter:
    """Makes messages and notes durable in the order of the calls."""

    def __init__(self, backlog: SpoolBacklog, max_bytes: int, on_fatal: Callable[[Exception], None]) -> None:
        self.last = backlog.last
        """The sequence number of the newest message, durable or not."""
        self.obstacle: str | None = None
        """Why nothing can be written, and the remedy."""
        self._backlog = backlog
        self._max_bytes = max_bytes
        self._on_fatal = on_fatal
        self._batch_bytes = min(_BATCH_BYTES, max_bytes // 16 + 1)
        self._groups: deque[_Group] = deque()
        self._deleted = 0
        self._loop = asyncio.get_running_loop()
        self._log_throttle = LogThrottle(_LOG_INTERVAL)
        self._is_logged = False
        self._wanted = asyncio.Event()
        self._is_closing = False
        self._task = watched(asyncio.create_task(self._run()))

    def add(self, message: InboundMessage, done: Done) -> None:
        """Append a message, and call back after fsync."""
        group = self._open_group(self._batch_bytes)
        encoded = encode_message(message, uptime_ms())
        group.messages.append(encoded)
        group.size += len(encoded)
        group.callbacks.append(done)
        self.last += 1

    def note(self, key: str, value: bytes | None, done: Done | None = None) -> None:
        """Set or delete a note, atomically with a message that has just been added."""
        group = self._open_group(math.inf)
        group.notes[key] = value
        if done is not None:
            group.callbacks.append(done)

    def delete_forwarded(self) -> None:
        """Make sure that a commit follows. Under load, deletions share the fsync of new messages."""
        self._loop.call_later(_PAUSE, self._wanted.set)

    async def close(self) -> None:
        """Commit what fits, and stop."""
        self._is_closing = True
        self._wanted.set()
        await self._task

    def _open_group(self, max_size: float) -> _Group:
        groups = self._groups
        if not groups or groups[-1].is_sealed or groups[-1].size >= max_size:
            groups.append(_Group(self.last + 1))
            self._wanted.set()
        return groups[-1]

    async def _run(self) -> None:
        try:
            while True:
                if self._groups or self._deleted < self._backlog.forwarded:
                    self._report(await self._attempt())
                    if self.obstacle is None:
                        continue
                if self._is_closing:
                    return
                self._wanted.clear()
                await (self._wanted.wait() if self.obstacle is None else asyncio.sleep(_PAUSE))
        except Exception as error:
            self.obstacle = str(error)
            self._on_fatal(error)

    async def _attempt(self) -> str | None:
        """Commit once; returns the obstacle if there is one."""
        backlog = self._backlog
        path = self._backlog.database.path
        try:
            if self.obstacle is not None:
                await self._commit([])  # deleting alone may succeed, and make room
            free = await backlog.in_thread(backlog.database.free_bytes)
            allowed = self._max_bytes - backlog.size_bytes
            groups = self._seal(min(free, allowed))
            if groups or not self._groups:
                await self._commit(groups)
                return None
        except SpoolWriteError as error:
            return str(error)
        if free < allowed:
            return (
                f"The disk of the spool {path} is full. Free some space, or restore the link to the cluster."
            )
        return (
            f"The spool {path} is full: its limit is {self._max_bytes:,} bytes. "
            "Restore the link to the cluster, or raise SLUICEMQ_SPOOL_MAX_BYTES."
        )

    def _seal(self, room: int) -> list[_Group]:
        """The groups of the next commit. An empty spool takes one of any size, which could otherwise never pass."""
        sealed: list[_Group] = []
        size = 0
        for group in self._groups:
            is_exempt = not group.size or not (size or self._backlog.messages)
            if size >= _COMMIT_BYTES or (size + group.size > room and not is_exempt):
                break
            size += group.size
            group.is_sealed = True
            sealed.append(group)
        return sealed

    async def _commit(self, groups: list[_Group]) -> None:
        backlog = self._backlog
        forwarded = self._backlog.forwarded
        batches = [self._batch(group) for group in groups if group.messages]
        notes = {key: value for group in groups for key, value in group.notes.items()}
        await backlog.in_thread(partial(backlog.database.write, forwarded, batches, notes))
        self._deleted = forwarded
        if batches:
            backlog.add(batches)
        for _ in groups:
            for done in self._groups.popleft().callbacks:
                done(DURABLE)

    def _batch(self, group: _Group) -> Batch:
        backlog = self._backlog
        last = group.first + len(group.messages) - 1
        return Batch(
            group.first, last, backlog.stream, backlog.clock.booted_at_ms(), join_messages(group.messages)
        )

    def _report(self, obstacle: str | None) -> None:
        self.obstacle = obstacle
        if obstacle is not None and self._log_throttle.allows(self._loop.time()):
            self._is_logged = True
            log.error("Acknowledgements have stopped. %s", obstacle)
        elif obstacle is None and self._is_logged:
            self._is_logged = False
            log.info("The spool accepts messages again")
