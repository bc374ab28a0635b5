"""Reads a topic again for a repeated SUBSCRIBE, if the client already had a newer value than the copy (I9).

The router can deliver a message before its retained record is written. The old copy must not follow it, but the
SUBSCRIBE is still owed one.
"""

import asyncio
import time
from collections.abc import Callable
from dataclasses import replace

from edge.gateway.subscriptions.retained.catch_up import RACE_SECONDS
from edge.gateway.subscriptions.retained.reading import FilterLookup, Holder

_PAUSE = 0.5  # seconds between reads


class Successors:
    """A read whose copy is still outdated asks again, until the record can no longer be on its way."""

    def __init__(self, read: Callable[[FilterLookup], None]) -> None:
        self._read = read
        self._wanted: dict[tuple[Holder, str], FilterLookup] = {}

    def want(self, lookup: FilterLookup, topic: str) -> None:
        """A lookup's copy for this topic was outdated."""
        if time.monotonic() - lookup.asked_at > RACE_SECONDS:
            return
        if not self._wanted:
            asyncio.get_running_loop().call_later(_PAUSE, self._read_all)
        self._wanted[lookup.holder, topic] = replace(lookup, topic=topic)

    def _read_all(self) -> None:
        wanted = self._wanted
        self._wanted = {}
        for lookup in wanted.values():
            self._read(lookup)
