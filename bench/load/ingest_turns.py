"""Two groups of publishers alternate every second, so that machine noise affects both equally.

This resolves differences smaller than the run-to-run variation on a shared machine.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass

from bench.load.ingest import IngestLoad, Publisher, connected_publishers
from bench.load.process import Measured, main
from bench.load.recording import Recording

_SETTLE = 0.3
"""Seconds excluded from each turn while the window fills."""


@dataclass(frozen=True)
class IngestTurnsLoad:
    """Like `IngestLoad`, with a pair of values wherever the two groups differ."""

    host: str
    ports: tuple[int, int]
    user_names: tuple[str, str]
    passwords: tuple[str, str]
    turns: int
    """Turns per group."""
    seconds: float = 1.0
    """The measured time per turn."""
    topics: int = 1
    watch: tuple[dict[str, int], dict[str, int]] = ({}, {})
    """Processes whose CPU seconds to measure."""
    connections: int = 8
    window: int = 1_000

    def of(self, kind: int) -> IngestLoad:
        """The load of one group."""
        return IngestLoad(
            self.host, self.ports[kind], self.seconds, self.watch[kind], self.connections, self.window,
            topics=self.topics, user_name=self.user_names[kind], password=self.passwords[kind],
        )  # fmt: skip


async def measure(load: IngestTurnsLoad) -> Measured:
    """Alternate the groups, and return each group's turns in the format of `bench.load.ingest`."""
    kinds = [await connected_publishers(load.of(kind)) for kind in (0, 1)]
    found: list[list[Measured]] = [[], []]
    for kind in (0, 1):
        await _turn(load.of(kind), kinds[kind])  # a warm-up
    for number in range(load.turns):
        # Alternate the order, because leftover work can slow the second group.
        for kind in (0, 1) if number % 2 else (1, 0):
            found[kind].append(await _turn(load.of(kind), kinds[kind]))
    for publisher in (*kinds[0], *kinds[1]):
        publisher.close()
    await asyncio.sleep(0.1)
    return {"kinds": found}


async def _turn(load: IngestLoad, publishers: list[Publisher]) -> Measured:
    for publisher in publishers:
        publisher.begin()
    await asyncio.sleep(_SETTLE)
    recording = Recording(load.watch, lambda: sum(p.acknowledged for p in publishers))
    await asyncio.sleep(load.seconds)
    recording.note()
    for publisher in publishers:
        publisher.stop()
    for publisher in publishers:
        await publisher.settle()
    return recording.measured()


if __name__ == "__main__":
    main(IngestTurnsLoad, measure)
