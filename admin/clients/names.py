"""A lazily sorted set of names."""

from collections.abc import Container


class SortedNames:
    """Sorts on read instead of on write, because re-sorting a nearly sorted list is cheap."""

    def __init__(self) -> None:
        self._names: list[str] = []
        self._added: set[str] = set()
        self._has_removals = False

    def add(self, name: str) -> None:
        """Add a name that is not present."""
        self._added.add(name)

    def remove(self, name: str) -> None:
        """Remove a name."""
        self._added.discard(name)
        self._has_removals = True

    def ordered(self, present: Container[str]) -> list[str]:
        """Return the sorted names, which the caller must not modify. `present` holds the current names."""
        if self._has_removals:
            added = self._added
            self._names = [name for name in self._names if name in present and name not in added]
            self._has_removals = False
        if self._added:
            self._names = sorted([*self._names, *self._added])
            self._added = set()
        return self._names
