"""Recent overview samples, collected by open pages and shared between them."""

from __future__ import annotations

from collections import deque
from typing import Any

from admin.console.charts import Point

WINDOW_MS = 15 * 60_000
_GAP_MS = 30_000
"""Samples further apart than this are not joined by a line."""


class Recent:
    """Responses of `GET /overview`, oldest first."""

    def __init__(self) -> None:
        self._answers: deque[dict[str, Any]] = deque()

    def add(self, answer: dict[str, Any]) -> None:
        """Add a sample, unless another page has added one at least as recent."""
        at_ms = answer["at_ms"]
        if self._answers and at_ms <= self._answers[-1]["at_ms"]:
            return
        self._answers.append(answer)
        while self._answers[0]["at_ms"] < at_ms - WINDOW_MS:
            self._answers.popleft()

    def points(self, *path: str) -> list[Point]:
        """Return the time series of the nested field at `path`."""
        points: list[Point] = []
        for answer in self._answers:
            found: Any = answer
            for name in path:
                found = found[name]
            if points and answer["at_ms"] - points[-1][0] > _GAP_MS:
                points.append((points[-1][0] + 1, None))
            points.append((answer["at_ms"], found))
        return points
