"""CPU seconds by component, across restarts of the components."""

from collections import defaultdict
from collections.abc import Callable, Mapping
from contextlib import suppress

import psutil

from bench.processes import tree_cpu_seconds


class ComponentCpu:
    """Counts from its creation. A process that ends counts up to the last `read` before that."""

    def __init__(self, processes: Callable[[], Mapping[int, str]]) -> None:
        """`processes` gives the component of each current process tree, by the id of its root."""
        self._processes = processes
        self._latest: dict[tuple[int, str], float] = {}
        self.read()
        self._first = dict(self._latest)

    def read(self) -> None:
        """Note what the current processes have used."""
        for key in self._processes().items():
            with suppress(psutil.NoSuchProcess):
                self._latest[key] = max(self._latest.get(key, 0.0), tree_cpu_seconds(key[0]))

    def seconds(self) -> dict[str, float]:
        """By component, until now."""
        self.read()
        used = defaultdict[str, float](float)
        for key, seconds in self._latest.items():
            used[key[1]] += seconds - self._first.get(key, 0.0)
        return dict(used)
