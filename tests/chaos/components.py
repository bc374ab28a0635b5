"""Kills and observes the processes of a stack without blocking the clients' event loop."""

import asyncio
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager

from admin.stack.embedded import Stack
from admin.stack.gateway import LISTENING
from admin.stack.router import has_role
from admin.stack.supervisor import Part
from tests.chaos.history import EDGE, Failure
from tests.chaos.timeline import Timeline

_SECONDS_TO_START = 180.0
_POLL_SECONDS = 0.2
_STARVED_PAUSE, _STARVED_RUN = 0.45, 0.05
"""Seconds. Each pause is shorter than any failure detection time, so the component is slow, not frozen."""


class Components:
    """Distinguishes the exits that the run causes from all others. Waits raise `PartError` on a timeout."""

    def __init__(self, stack: Stack, timeline: Timeline) -> None:
        self._stack = stack
        self._timeline = timeline
        self._known_exits = Counter[str]()

    async def watch(self) -> None:
        """Report every unexpected exit as a violation, until cancelled."""
        while True:
            for name in self._stack.supervisor.names:
                if self._stack.restarts(name) > self._known_exits[name]:
                    self._known_exits[name] += 1
                    self._timeline.violation(f"{name} exited by itself: see logs/{name}.log")
            await asyncio.sleep(_POLL_SECONDS)

    async def watch_link(self, edge: str, offline: list[Failure]) -> None:
        """Record when a spooling edge reports that it is offline, until cancelled."""
        read_at, period = self._timeline.now(), None
        with (self._stack.supervisor.logs / f"{edge}.log").open(encoding="utf-8", errors="replace") as log:
            while True:
                # Its log has every change, whereas polling its health would miss the short ones.
                for line in log.readlines():
                    if period is None and "The edge is offline" in line:
                        offline.append(period := Failure(EDGE, edge, read_at - _POLL_SECONDS))
                    elif period and "The edge is online" in line:
                        period.ended_at, period = self._timeline.now(), None
                read_at = self._timeline.now()
                await asyncio.sleep(_POLL_SECONDS)

    def end(self, name: str, *, gracefully: bool = False) -> None:
        """Send SIGKILL or SIGTERM. The supervisor restarts the component."""
        self._known_exits[name] += 1
        (self._stack.terminate if gracefully else self._stack.kill)(name)

    async def stop(self, name: str) -> None:
        """Send SIGTERM, and wait until the component has stopped for good."""
        await asyncio.to_thread(self._stack.supervisor.stop_part, name)

    def start(self, part: Part) -> None:
        """Start a component after `stop`."""
        self._stack.supervisor.start(part)
        self._known_exits[part.name] = 0

    @contextmanager
    def starved(self, name: str) -> Iterator[None]:
        """Let a component run for only a tenth of the time, for the duration of a block."""

        async def alternate() -> None:
            while True:
                self._stack.pause(name)
                await asyncio.sleep(_STARVED_PAUSE)
                self._stack.resume(name)
                await asyncio.sleep(_STARVED_RUN)

        alternating = asyncio.create_task(alternate())
        try:
            yield
        finally:
            alternating.cancel()
            self._stack.resume(name)

    async def ready(self, *names: str) -> None:
        """Wait until these components, or else all, have restarted after the last `end` and are ready."""
        for name in names or self._stack.supervisor.names:
            await asyncio.to_thread(
                self._stack.wait_restarted, name, self._known_exits[name] - 1, _SECONDS_TO_START
            )

    async def listening(self, node: str) -> None:
        """Wait until a restarted node accepts clients, with or without Kafka."""
        wait = self._stack.supervisor.wait_for_restart
        await asyncio.to_thread(wait, node, self._known_exits[node] - 1, LISTENING, _SECONDS_TO_START)

    async def active_router(self) -> str:
        """Wait, without a timeout, until one router is active and any other is a standby; return the active one."""
        while True:
            active = [router for router in self._stack.routers if await self._has_role(router, "active")]
            others = [router for router in self._stack.routers if router not in active]
            if len(active) == 1 and all([await self._has_role(router, "standby") for router in others]):
                return active[0]
            await asyncio.sleep(_POLL_SECONDS)

    async def activated(self, router: str) -> None:
        """Wait, without a timeout, until a router reports that it is active."""
        while not await self._has_role(router, "active"):  # noqa: ASYNC110 - another process
            await asyncio.sleep(_POLL_SECONDS)

    async def _has_role(self, router: str, role: str) -> bool:
        return await asyncio.to_thread(has_role, self._stack.metrics[router], role)
